#include "core/deliver/dead_letter.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/base/undeliverable.h"
#include "core/batch/batch_mark.h"
#include "core/batch/extensions.h"
#include "core/batch/kafka_replay.h"
#include "core/deliver/group_store.h"
#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr std::uint64_t SCAN_BYTES = 1u << 20;  // of one read; one record always fits
// Reads by scan at one time. Each may meet a record of 16 MiB.
constexpr std::uint64_t SCANS_MAX = 2;
// Of the letters that wait for one commit. A single letter may be larger.
constexpr std::size_t UNCOMMITTED_LETTER_BYTES_MAX = 512U << 10;

bool is_twin(PartitionKey key) {
    return key.topic_id.value % 2 == 0;
}

PartitionKey twin_of(PartitionKey source) {
    MORTAR_ASSERT(!is_twin(source));
    return {source.topic_id.next(), source.partition};
}

Error unavailable(const std::string& why) {
    return make_error(ErrorCode::DLQ_UNAVAILABLE,
                      "the message stays, its dead letter cannot be written now: " + why);
}

// The index of the death whose letter the record is.
std::optional<std::size_t> death_of_letter(const Record& record, std::span<const Death> deaths) {
    if (record.kind != RecordKind::DEAD_LETTER) return std::nullopt;
    const Result<wire::Envelope> envelope = wire::decode_envelope(record.value);
    MORTAR_ASSERT(envelope.ok());  // written by append below
    const wire::Hop& last = envelope->hops.back();
    const auto death = std::ranges::lower_bound(deaths, last.sequence, {}, &Death::sequence);
    if (death == deaths.end() || last.group_id != death->group_id ||
        last.sequence != death->sequence ||
        PartitionKey{last.topic_id, last.partition} != death->source)
        return std::nullopt;
    return static_cast<std::size_t>(death - deaths.begin());
}

bool omits_value(ByteSpan letter) {
    return is_value_omitted(wire::decode_envelope(letter).value().original);
}

// False if `visit` wants no more.
Result<bool> visit_records(const RecordBytes& records,
                           const std::function<bool(const Record&)>& visit) {
    for (ByteSpan part : records.parts) {
        while (!part.empty()) {
            const Record record = MORTAR_TRY(parse_record(part));
            if (!visit(record)) return false;
            part = part.subspan(record_bytes(record));
        }
    }
    return true;
}

}  // namespace

std::string_view park_reason(PartitionKey source) {
    return is_twin(source) ? "died_as_dead_letter" : "path_overflow";
}

Death death_in(const GroupProgress& group, PartitionIndex partition, Sequence sequence,
               std::uint64_t now_unix_ms) {
    const GroupPartition& source = group.partition(partition);
    Death death;
    death.source = {group.topic_id(), partition};
    death.sequence = sequence;
    death.group_id = group.group_id();
    death.failures = source.book().failures(sequence);
    const FailureTimes times = source.failure_times(sequence);
    death.first_failure_unix_ms = times.first_unix_ms;
    death.last_failure_unix_ms = times.last_unix_ms != 0 ? times.last_unix_ms : now_unix_ms;
    death.reason = death.failures >= group.policy().max_attempts ? wire::DeathReason::FAILED
                                                                 : wire::DeathReason::REJECTED;
    death.is_in_share_group = group.policy().sharing == Sharing::KAFKA;
    return death;
}

void park_message(Log& log, GroupPartition& source, const Death& death) {
    MORTAR_SOMETIMES(true, "burial: a message is parked");
    log.warn("message_parked", {{"group_id", std::to_string(death.group_id.value)},
                                {"topic_id", std::to_string(death.source.topic_id.value)},
                                {"partition", std::to_string(death.source.partition.value)},
                                {"sequence", std::to_string(death.sequence.value)},
                                {"reason", std::string(park_reason(death.source))}});
    source.park(death.sequence);
}

struct DeadLetterWriter::Letter {
    ByteVector key;
    ByteVector value;  // empty: its path is full
    ByteVector extensions;
    bool has_vanished = false;
};

DeadLetterWriter::DeadLetterWriter(Env& env, PartitionTable& partitions, MessageReader& messages,
                                   const Admission& admission, Appender::Options appending)
    : env_(env),
      partitions_(partitions),
      messages_(messages),
      admission_(admission),
      appender_(env.clock, admission, std::move(appending)),
      scans_(std::make_shared<Quota>(SCANS_MAX)) {}

Result<void> DeadLetterWriter::check_writable(PartitionKey source) const {
    if (is_twin(source)) return {};  // parking needs no twin
    const Partition* twin = MORTAR_TRY(find_served(twin_of(source)));
    return check_append(*twin, 0);
}

// Not the end of the log: what is not committed may be gone on the next leader, and a letter then stands below that end.
Result<Sequence> DeadLetterWriter::twin_next_sequence(PartitionKey source) const {
    if (is_twin(source)) return Sequence(0);
    const Partition* twin = MORTAR_TRY(find_served(twin_of(source)));
    return twin->commit_seq().next();
}

Result<DeadLetterWriter::Fate> DeadLetterWriter::write(Fiber& fiber, const Death& death,
                                                       Sequence twin_next_sequence, Try which) {
    const std::vector<Fate> fates =
        MORTAR_TRY(write_all(fiber, std::span(&death, 1), twin_next_sequence, which));
    return fates.front();
}

Result<std::vector<DeadLetterWriter::Fate>> DeadLetterWriter::write_all(
    Fiber& fiber, std::span<const Death> deaths, Sequence twin_next_sequence, Try which) {
    const PartitionKey source = deaths.front().source;
    std::vector<Fate> fates(deaths.size(), Fate::PARKED);
    if (is_twin(source)) return fates;  // contract L3
    const PartitionKey twin_key = twin_of(source);
    // A log that is opened again in between may have lost what was found in it, or appended to it.
    std::shared_ptr<const PartitionLog> log = MORTAR_TRY(find_served(twin_key))->shared_log();
    std::vector<StoredLetter> stored(deaths.size());
    if (which == Try::LOOK_FOR_IT) {
        stored = MORTAR_TRY(find_letters(fiber, deaths, twin_next_sequence));
        MORTAR_SOMETIMES(stored.front().sequence != Sequence(0),
                         "dead letter: an earlier try had written it");
    }
    Sequence last = std::ranges::max(stored, {}, &StoredLetter::sequence).sequence;
    std::size_t uncommitted_bytes = 0;
    for (std::size_t i = 0; i < deaths.size(); ++i) {
        if (stored[i].sequence != Sequence(0)) continue;
        if (i > 0) env_.scheduler.yield_if_due(fiber);
        if (uncommitted_bytes >= UNCOMMITTED_LETTER_BYTES_MAX) {
            MORTAR_TRY(wait_committed(fiber, twin_key, *log, last));
            uncommitted_bytes = 0;
        }
        const Letter letter = MORTAR_TRY(make_letter(fiber, deaths[i]));
        if (letter.has_vanished) fates[i] = Fate::VANISHED;
        if (letter.value.empty()) continue;
        if (last == Sequence(0)) log = MORTAR_TRY(find_served(twin_key))->shared_log();
        last = MORTAR_TRY(append(twin_key, letter));
        stored[i] = {last, omits_value(letter.value)};
        uncommitted_bytes += letter.key.size() + letter.value.size() + letter.extensions.size();
    }
    if (last == Sequence(0)) return fates;
    MORTAR_SOMETIMES(deaths.size() > 1, "dead letter: several are appended");
    MORTAR_TRY(wait_committed(fiber, twin_key, *log, last));
    for (std::size_t i = 0; i < deaths.size(); ++i) {
        // The topic has the only copy, which retention must keep under any later policy.
        if (stored[i].omits_value) continue;
        if (stored[i].sequence != Sequence(0)) fates[i] = Fate::WRITTEN;
    }
    return fates;
}

// Nobody else writes these letters, so that what is appended while this reads does not matter.
Result<std::vector<StoredLetter>> DeadLetterWriter::find_letters(Fiber& fiber,
                                                                 std::span<const Death> deaths,
                                                                 Sequence from) const {
    std::vector<StoredLetter> stored(deaths.size());
    std::size_t missing_count = deaths.size();
    MORTAR_TRY(scan(fiber, twin_of(deaths.front().source), from, [&](const Record& record) {
        const std::optional<std::size_t> index = death_of_letter(record, deaths);
        if (index && stored[*index].sequence == Sequence(0)) {
            stored[*index] = {record.sequence, omits_value(record.value)};
            --missing_count;
        }
        return missing_count > 0;
    }));
    return stored;
}

Result<void> DeadLetterWriter::scan(Fiber& fiber, PartitionKey key, Sequence from,
                                    const std::function<bool(const Record&)>& visit) const {
    const Sequence through = MORTAR_TRY(find_served(key))->end().last;
    while (from <= through) {
        Quota::Claim turn(scans_, 1);
        MORTAR_TRY(turn.wait(fiber));
        Partition* twin = MORTAR_TRY(find_served(key));
        // Opened again meanwhile, it may end earlier.
        const Sequence end = std::min(through, twin->end().last);
        // Retention keeps every letter that may have to be found, but none is written for a message that is being parked.
        from = std::max(from, twin->trimmed().last.next());
        if (from > end) break;
        const Result<RecordBytes> records = twin->read_bytes(fiber, from, end, SCAN_BYTES);
        if (!records.ok()) return read_failed(key, records.error());
        const Result<bool> wants_more = visit_records(*records, visit);
        if (!wants_more.ok()) return read_failed(key, wants_more.error());
        if (!*wants_more) break;
        from = records->last.next();
    }
    return {};
}

Result<DeadLetterWriter::Letter> DeadLetterWriter::make_letter(Fiber& fiber,
                                                               const Death& death) const {
    Partition* source = MORTAR_TRY(find_served(death.source));
    if (source->flushed() < death.sequence) return unavailable("it cannot be read yet");
    // A share group may get aborted records.
    const Visibility visibility =
        death.is_in_share_group ? Visibility::UNCOMMITTED : Visibility::COMMITTED;
    const Result<Messages> batch =
        messages_.read(fiber, death.source, death.sequence, death.sequence, 1,
                       {.visibility = visibility, .takes_excerpts = true});
    if (!batch.ok()) return read_failed(death.source, batch.error());
    if (batch->is_gap())
        return Letter{.key = {}, .value = {}, .extensions = {}, .has_vanished = true};
    const Record& record = batch->records.front();
    MORTAR_ASSERT(record.sequence == death.sequence);

    wire::Envelope envelope;
    envelope.original = record.value;
    if (record.kind == RecordKind::REPLAY) {
        Result<wire::Envelope> earlier = wire::decode_envelope(record.value);
        MORTAR_ASSERT(earlier.ok());  // admission looked at it
        envelope = std::move(earlier).value();
    }
    if (envelope.hops.size() >= wire::PATH_HOPS_MAX) return Letter{};
    envelope.hops.push_back({death.source.topic_id, death.source.partition, death.sequence,
                             death.group_id, death.failures, death.first_failure_unix_ms,
                             death.last_failure_unix_ms, death.reason});
    ByteVector value = wire::encode_envelope(envelope.hops, envelope.original);
    wire::Properties properties = properties_of(record);
    ByteVector headers;
    if (death.is_in_share_group) {
        headers = headers_with_kafka_fields(record,
                                            envelope.original.size() + wire::MAX_ENVELOPE_HEAD_LEN);
        properties.headers = headers;
    }
    ByteVector extensions = encode_extensions(properties);
    if (is_tombstone(record)) append_extension(extensions, Extension::TOMBSTONE, {});
    return Letter{{record.key.begin(), record.key.end()}, std::move(value), std::move(extensions)};
}

Result<Sequence> DeadLetterWriter::append(PartitionKey twin_key, const Letter& letter) {
    Partition* twin = MORTAR_TRY(find_served(twin_key));
    const std::size_t bytes =
        record_bytes(letter.key.size(), letter.value.size()) + letter.extensions.size();
    MORTAR_TRY(check_append(*twin, bytes));
    Record record;
    record.kind = RecordKind::DEAD_LETTER;
    record.key = letter.key;
    record.value = letter.value;
    record.extensions = letter.extensions;
    const Result<Appended> appended = appender_.append(*twin, record);
    if (!appended.ok()) return unavailable("the partition's log failed");
    MORTAR_SOMETIMES(true, "dead letter: appended");
    appender_.pace(bytes);
    return appended->sequence;
}

Result<Sequence> DeadLetterWriter::append(PartitionKey key, const EncodedBatch& letters) {
    Partition* target = MORTAR_TRY(find_served(key));
    MORTAR_TRY(check_append(*target, letters.stored_bytes()));
    const Result<Appended> appended =
        appender_.append(*target, BatchRequest{.key = key, .whole = letters}, ProducerSeq());
    if (!appended.ok()) return unavailable("the partition's log failed");
    appender_.pace(appended->bytes);
    return appended->sequence;
}

Result<void> DeadLetterWriter::wait_committed(Fiber& fiber, PartitionKey twin_key,
                                              const PartitionLog& log, Sequence sequence) {
    const MonoTime deadline = deadline_after(env_.clock, QUORUM_TIMEOUT);
    while (true) {
        Partition* twin = MORTAR_TRY(find_served(twin_key));
        if (&twin->log() != &log) return unavailable("its log failed and was opened again");
        if (twin->commit_seq() >= sequence) return {};
        const Result<void> woken = twin->committed().wait(fiber, deadline);
        if (woken.ok()) continue;
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken;
        twin = MORTAR_TRY(find_served(twin_key));
        appender_.on_overdue(*twin);
        return unavailable("it was not confirmed in time");
    }
}

Result<Partition*> DeadLetterWriter::find_served(PartitionKey key) const {
    // A follower's log may hold other records in these places.
    if (is_ended_) return unavailable("this node leads no more");
    Partition* partition = partitions_.find(key);
    if (partition == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    if (partition->is_quarantined()) return unavailable("the partition is damaged");
    if (partition->is_closed())
        return unavailable("the partition's log failed and is being opened again");
    return partition;
}

Result<void> DeadLetterWriter::check_append(const Partition& twin, std::size_t bytes) const {
    const Result<void> room = admission_.check_room(twin, bytes);
    if (!room.ok()) return unavailable(room.error().detail);
    const Result<void> allowed = appender_.check(twin);
    return allowed.ok() ? allowed : unavailable(allowed.error().detail);
}

Error DeadLetterWriter::read_failed(PartitionKey key, const Error& error) const {
    if (error.code == ErrorCode::CANCELLED || error.code == ErrorCode::STORE_UNAVAILABLE ||
        is_object_fault(error))
        return error;
    env_.log.warn("dead_letter_read_failed",
                  {{"partition", log_name(key)}, {"reason", error.to_string()}});
    return unavailable("partition " + log_name(key) + " cannot be read");
}

}  // namespace mortar
