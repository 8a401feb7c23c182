#include "core/replica/repair/surviving_replicas.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/replica/replication/record_outline.h"

namespace mortar {
namespace {

Result<ReplicatedLog*> find_open_log(ReplicatedLogs& logs, PartitionKey key) {
    ReplicatedLog* log = logs.find(key);
    if (log != nullptr && !log->is_closed()) return log;
    return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " changed meanwhile");
}

// An intact log may have records that are only in memory.
Result<RecordBytes> read_intact_log(Fiber& fiber, ReplicatedLog& log, Sequence from,
                                    Sequence through) {
    from = std::max(from, log.trimmed().last.next());
    through = std::min(through, log.flushed());
    if (from > through) return RecordBytes();
    return log.read_bytes(fiber, from, through, FETCH_BYTES_MAX);
}

LeaderEpoch first_epoch_of(const RecordBytes& records) {
    return parse_unverified_record(records.parts.front()).value().leader_epoch;
}

// The next records of a corrupt part, as a FetchRecords gives them.
Result<ByteVector> read_repaired(Fiber& fiber, SurvivingReplicas& replicas,
                                 const StandIns& stand_ins, Sequence from, Sequence through) {
    ByteVector bytes;
    if (stand_ins) stand_ins(bytes, from, through);
    if (!bytes.empty()) return bytes;
    const RecordBytes records = MORTAR_TRY(replicas.read(fiber, from));
    if (records.parts.empty() || records.first != from)
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("no replica has record {} of {}", from.value,
                                      replicas.own().files().directory));
    MORTAR_TRY(for_each_record(records, [&](const Record& record, ByteSpan one) {
        if (record.sequence <= through) ByteWriter(bytes).bytes(one);
        return Result<void>();
    }));
    return bytes;
}

}  // namespace

Result<RecordBytes> read_offline_records(Fiber& fiber, ReplicatedLogs& logs,
                                         const peer::Fetch& request) {
    ReplicatedLog* log = MORTAR_TRY(find_open_log(logs, request.log));
    if (log->availability() != Availability::VERIFIED) return make_error(ErrorCode::LOG_CLOSED);
    const Sequence through =
        std::min(Sequence(request.through.value & ~FETCH_SURVIVORS), log->end().last);
    const LogEnd end = log->end();
    const std::optional<Sequence> faulty_from = log->faulty_from();
    RecordBytes records;
    if (!faulty_from) {
        records = MORTAR_TRY(read_intact_log(fiber, *log, request.from, through));
    } else {
        const auto own = MORTAR_TRY(logs.open_survivors(fiber, request.log));
        records = MORTAR_TRY(own->read(fiber, request.from, through, FETCH_BYTES_MAX));
    }
    // A repair may have replaced the files, and then a record only seems to be missing.
    log = MORTAR_TRY(find_open_log(logs, request.log));
    if (log->end() != end || log->faulty_from() != faulty_from)
        return make_error(ErrorCode::LOG_CLOSED);
    if (records.parts.empty()) return make_error(ErrorCode::NOT_FOUND);
    return records;
}

Result<SurvivingReplicas> SurvivingReplicas::open(Fiber& fiber, const SurvivorSources& sources,
                                                  PartitionKey key) {
    SurvivingReplicas replicas(sources, key);
    replicas.claimed_ = MORTAR_TRY(find_open_log(sources.logs, key))->end();
    replicas.own_ = MORTAR_TRY(sources.logs.open_survivors(fiber, key));
    return replicas;
}

Result<RecordBytes> SurvivingReplicas::read(Fiber& fiber, Sequence from) {
    from = std::max(from, own_->trimmed().last.next());
    MORTAR_TRY(hold_own(fiber, from));
    const bool is_at_end = held_.parts.empty();
    const Sequence through = is_at_end ? claimed_.last : Sequence(held_.first.value - 1);
    const LogEnd anchor = is_at_end ? claimed_ : LogEnd{held_.first, first_epoch_of(held_)};
    RecordBytes earliest = held_;
    for (const SurvivorSources::Peer& peer : sources_.peers) {
        if (from > through || earliest.first == from) break;
        Result<RecordBytes> theirs = read_peer(fiber, peer, from, through, anchor);
        if (!theirs.ok() && (sources_.needs_all_peers || theirs.is(ErrorCode::CANCELLED)))
            return theirs;
        if (theirs.ok() && !theirs->parts.empty() &&
            (earliest.parts.empty() || theirs->first < earliest.first))
            earliest = std::move(theirs).value();
    }
    return earliest;
}

// While a peer fills a hole, the records after it are kept, because finding them again would take another search.
Result<void> SurvivingReplicas::hold_own(Fiber& fiber, Sequence from) {
    if (held_from_ && *held_from_ <= from && (held_.parts.empty() || from <= held_.first))
        return {};
    ReplicatedLog* log = MORTAR_TRY(find_open_log(sources_.logs, key_));
    held_ = MORTAR_TRY(log->faulty_from() ? own_->read(fiber, from, claimed_.last)
                                          : read_intact_log(fiber, *log, from, claimed_.last));
    held_from_ = from;
    return {};
}

// Two replicas that each hold a record of one epoch are prefixes of that leader's log up to there.
Result<RecordBytes> SurvivingReplicas::read_peer(Fiber& fiber, const SurvivorSources::Peer& peer,
                                                 Sequence from, Sequence through, LogEnd anchor) {
    const RecordBytes fetched = MORTAR_TRY(fetch(fiber, peer.node, from, through));
    RecordBytes fitting;
    LeaderEpoch last_epoch;
    MORTAR_TRY(for_each_record(fetched, [&](const Record& record, ByteSpan bytes) {
        // A corrupt log may claim only the first sequence of its last record.
        const bool ends_inside = record.last() <= through || through == claimed_.last;
        if (record.sequence >= from && record.sequence <= through && ends_inside &&
            record.leader_epoch <= anchor.leader_epoch) {
            fitting.add(record.sequence, record.last(), bytes, fetched.owners.front());
            last_epoch = record.leader_epoch;
        }
        return Result<void>();
    }));
    const bool is_same = fitting.parts.empty() || peer.has_same_history ||
                         last_epoch == anchor.leader_epoch ||
                         MORTAR_TRY(shares(fiber, peer.node, anchor)) ||
                         MORTAR_TRY(shares(fiber, peer.node, claimed_));
    return is_same ? fitting : RecordBytes();
}

Result<bool> SurvivingReplicas::shares(Fiber& fiber, NodeId node, LogEnd anchor) {
    const RecordBytes theirs = MORTAR_TRY(fetch(fiber, node, anchor.last, Sequence(INT64_MAX)));
    return !theirs.parts.empty() && first_epoch_of(theirs) == anchor.leader_epoch;
}

Result<RecordBytes> SurvivingReplicas::fetch(Fiber& fiber, NodeId node, Sequence from,
                                             Sequence through) {
    const Result<PeerRequests::Id> request = sources_.requests->send_fetch(
        node, sources_.leader_epoch, key_, from, Sequence(through.value | FETCH_SURVIVORS));
    Result<FetchedRecords> fetched =
        request.ok() ? sources_.requests->take_fetched(fiber, *request, key_) : request.error();
    RecordBytes records;
    if (fetched.is(ErrorCode::NOT_FOUND)) return records;
    if (fetched.is(ErrorCode::CANCELLED)) return fetched.error();
    if (fetched.is(ErrorCode::DAMAGED))
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("node {} has found further corruption", node.value));
    if (!fetched.ok())
        return make_error(ErrorCode::QUORUM_LOST,
                          fmt::format("node {} cannot read its replica now ({}): retry", node.value,
                                      fetched.error().to_string()));
    const auto bytes = std::make_shared<const ByteVector>(std::move(fetched->bytes));
    for (ByteSpan rest = *bytes; !rest.empty();) {
        const Record record = MORTAR_TRY(parse_record(rest));
        if (!records.parts.empty() && record.sequence != records.last.next())
            return make_error(ErrorCode::MALFORMED_PAYLOAD, "the records are not consecutive");
        records.add(record.sequence, record.last(), rest.first(record_bytes(record)), bytes);
        rest = rest.subspan(record_bytes(record));
    }
    return records;
}

Result<void> repair_corrupt_part(Fiber& fiber, const SurvivorSources& sources, PartitionKey key,
                                 const StandIns& stand_ins) {
    ReplicatedLog* log = MORTAR_TRY(find_open_log(sources.logs, key));
    const std::optional<DamagedPart> part = log->damaged_part();
    if (!part) return {};
    const Sequence faulty_from = *log->faulty_from();
    // A log that was opened intact may have records only in memory. This writes them to their segment.
    if (part->is_at_end && log->flushed() >= faulty_from)
        MORTAR_TRY(log->runs_behind_damage(fiber));
    SurvivingReplicas replicas = MORTAR_TRY(SurvivingReplicas::open(fiber, sources, key));
    const FetchRecords fetch = [&](Fiber& own, Sequence from, Sequence through) {
        return read_repaired(own, replicas, stand_ins, from, through);
    };
    // A repair writes as it reads, and this one may be tried for as long as the log is offline.
    for (Sequence next = part->first; !stand_ins && next <= part->last;)
        next = outline_records(MORTAR_TRY(fetch(fiber, next, part->last))).last.next();
    log = MORTAR_TRY(find_open_log(sources.logs, key));
    if (log->damaged_part() != part)
        return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " changed meanwhile");
    MORTAR_TRY(log->repair(fiber, part->last, fetch));
    log = MORTAR_TRY(find_open_log(sources.logs, key));
    if (log->faulty_from() && *log->faulty_from() <= faulty_from)
        return make_error(ErrorCode::DAMAGED, log_name(key) + " is damaged again");
    return {};
}

}  // namespace mortar
