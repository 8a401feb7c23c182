// ListOffsets, OffsetForLeaderEpoch and DeleteRecords: finding positions in a partition, and moving its beginning.
#include "core/fiber/deadline.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/controller/bulk_changes.h"
#include "core/kafka/server/fetch/leader_epochs.h"
#include "core/kafka/server/handlers.h"
#include "core/meta/tier_policy.h"
#include "core/produce/commit_waiters.h"
#include "core/read/time_search.h"

namespace mortar::kafka {
namespace {

constexpr std::int64_t POSITION_LATEST = -1;
constexpr std::int64_t POSITION_EARLIEST = -2;
constexpr std::int64_t POSITION_HIGHEST_TIME = -3;
constexpr std::int64_t POSITION_EARLIEST_LOCAL = -4;
constexpr std::int64_t POSITION_LATEST_UPLOADED = -5;
// librdkafka repeats a search only twice, so it must outlast a request to the store that times out. Java waits 30 s for a response.
constexpr Duration POSITION_STORE_WAIT_MAX = seconds(15);
constexpr Duration POSITION_RECHECK_INTERVAL = milliseconds(50);
// The first version of ListOffsets with the positions -1, -2 and so on. The last two are in remote storage.
constexpr std::array<std::int16_t, 6> FIRST_VERSION_WITH_POSITION = {0, 0, 7, 8, 9, 11};

bool shows_all_commits(const Term& term, PartitionKey key) {
    const Result<TopicView::Range> range = term.view.range_of(key);
    return range.ok() && term.knows_end(*range) && range->last >= range->partition->commit_seq();
}

struct NotedTopic {
    FoundTopic topic;
    std::vector<Position> positions;
    TopicView::NotedEnds ends;
};

template <class Wanted>
NotedTopic note_topic(Call& call, const Result<std::shared_ptr<Term>>& term,
                      const TopicOf<Wanted>& wanted, Right right) {
    NotedTopic noted{call.find_topic(term, wanted.name, right), {}, {}};
    std::vector<PartitionIndex> valid;
    for (const Wanted& partition : wanted.partitions) {
        Code code = noted.topic.code_of(partition.index);
        if (code == Code::NONE) code = check_epoch(**term, partition.leader_epoch);
        if (code == Code::NONE) valid.push_back(noted.topic.key(partition.index).partition);
        noted.positions.push_back({code});
        noted.positions.back().index = partition.index;
    }
    if (!valid.empty()) noted.ends = (*term)->view.note_ends(noted.topic.topic_id, valid);
    return noted;
}

// Afterwards each partition without an error includes all that was acknowledged before the request.
void wait_for_ends(Call& call, const Result<std::shared_ptr<Term>>& term, NotedTopic& noted,
                   MonoTime deadline) {
    auto& [topic, positions, ends] = noted;
    if (std::ranges::count(positions, Code::NONE, &Position::code) == 0) return;
    const Result<void> leads = call.node.gate.check_read();
    const Result<TopicView::Skipped> skipped =
        leads.ok() ? (*term)->view.wait_for_noted_ends(call.fiber, std::move(ends), deadline)
                   : leads.error();
    for (std::size_t i = 0; i < positions.size(); ++i) {
        if (positions[i].code != Code::NONE) continue;
        if (!skipped.ok()) {
            // The wait may have ended because of another partition, which has no majority.
            if (!leads.ok() || !skipped.is(ErrorCode::QUORUM_LOST) ||
                !shows_all_commits(**term, topic.key(positions[i].index)))
                positions[i].code = partition_code(skipped.error());
        } else if (const auto why = skipped->find(topic.key(positions[i].index).partition);
                   why != skipped->end()) {
            positions[i].code = partition_code(why->second);
        }
    }
}

Result<Position> find_by_time(Call& call, TimeSearch& search, std::int64_t unix_ms) {
    const std::optional<TimeSearch::Found> found =
        MORTAR_TRY(search.by_event_time(call.fiber, unix_ms));
    if (!found) return Position();
    return Position{Code::NONE, offset_of(found->sequence), found->event_unix_ms,
                    shown_epoch(found->leader_epoch)};
}

// The last record of each epoch knows that epoch's highest time, but the message that had it may be deleted.
Result<Position> find_highest_time(Call& call, Term& term, PartitionKey key,
                                   StoreWait& store_wait) {
    const TopicView::Range range = MORTAR_TRY(term.view.range_of(key));
    TimeSearch search(term.reader, key, range, &store_wait);
    const Sequence first_local = search.first_local();
    auto highest_unix_ms = static_cast<std::uint64_t>(
        std::max<std::int64_t>(MORTAR_TRY(search.cold_event_time_bound(call.fiber)), 0));
    for (Sequence last = range.last; last >= first_local;) {
        call.node.env.scheduler.yield_if_due(call.fiber);
        MORTAR_TRY(call.node.gate.check_read());
        const RecordBatch batch =
            MORTAR_TRY(term.reader.read_records(call.fiber, key.topic_id, {key.partition, last}, 1,
                                                1, Visibility::STORED, &store_wait));
        const Record& record = batch.records.front();
        if (record.kind == RecordKind::GAP) {
            last = Sequence(record.sequence.value - 1);
            continue;
        }
        highest_unix_ms = std::max(highest_unix_ms, latest_event_time_of(record));
        const EpochEnd earlier = MORTAR_TRY(
            find_epoch_end(call.fiber, term, key, LeaderEpoch(record.leader_epoch.value - 1)));
        last = Sequence(std::min(earlier.next, last).value - 1);
    }
    Position found =
        MORTAR_TRY(find_by_time(call, search, static_cast<std::int64_t>(highest_unix_ms)));
    if (found.offset >= 0) return found;
    const MutationId scanned_at = call.node.catalog().last_mutation();
    const std::int64_t highest_kept = MORTAR_TRY(search.highest_event_time(call.fiber));
    found = MORTAR_TRY(find_by_time(call, search, highest_kept));
    // If retention or compaction removed that message meanwhile, the caller starts again.
    if (found.offset < 0 && highest_kept != NO_EVENT_TIME &&
        call.node.catalog().last_mutation() != scanned_at)
        return make_error(ErrorCode::OUT_OF_RANGE);
    return found;
}

// The offset is of use without its epoch, so a record that cannot be read is no error.
Position position_at(Call& call, Term& term, PartitionKey key, Sequence sequence) {
    Position position{Code::NONE, offset_of(sequence)};
    const Result<LeaderEpoch> found = epoch_of_record(call.fiber, term, key, sequence);
    if (found.ok()) position.leader_epoch = shown_epoch(*found);
    return position;
}

// The last uploaded record, or the first that is still to be uploaded. As in Kafka, both are unknown without object storage.
Result<Position> find_upload_end(Call& call, Term& term, PartitionKey key, bool wants_uploaded) {
    const Topic& topic = *MORTAR_TRY(term.view.find(key.topic_id));
    const Sequence uploaded = topic.tier.of(key.partition.value).uploaded_through;
    const Sequence first = topic.retention.trimmed_through(key.partition.value).next();
    if (!tier_policy(topic).is_enabled || (wants_uploaded && uploaded < first)) return Position();
    return position_at(call, term, key,
                       wants_uploaded ? uploaded : std::max(first, uploaded.next()));
}

bool is_known_position(std::int64_t wanted, std::int16_t version) {
    if (wanted >= 0) return true;
    const auto index = static_cast<std::size_t>(-(wanted + 1));
    return index < FIRST_VERSION_WITH_POSITION.size() &&
           version >= FIRST_VERSION_WITH_POSITION[index];
}

Result<Position> find_position(Call& call, Term& term, PartitionKey key, std::int64_t wanted,
                               bool is_read_committed, StoreWait& store_wait) {
    if (!is_known_position(wanted, call.version)) return Position{Code::UNSUPPORTED_VERSION};
    while (true) {
        MORTAR_TRY(call.node.gate.check_read());
        const TopicView::Range range = MORTAR_TRY(term.view.range_of(key));
        const Sequence end = (is_read_committed ? range.stable : range.last).next();
        if (wanted == POSITION_LATEST) return position_at(call, term, key, end);
        if (wanted == POSITION_EARLIEST) return position_at(call, term, key, range.first);
        if (wanted < POSITION_EARLIEST_LOCAL)
            return find_upload_end(call, term, key, wanted == POSITION_LATEST_UPLOADED);
        TimeSearch search(term.reader, key, range, &store_wait);
        if (wanted == POSITION_EARLIEST_LOCAL)
            return position_at(call, term, key, search.first_local());
        Result<Position> found = wanted == POSITION_HIGHEST_TIME
                                     ? find_highest_time(call, term, key, store_wait)
                                     : find_by_time(call, search, wanted);
        if (found.ok() && found->offset >= offset_of(end)) return Position();
        if (!found.is(ErrorCode::OUT_OF_RANGE)) return found;
    }
}

Result<Position> find_end_of(Call& call, Term& term, PartitionKey key, std::int32_t wanted_epoch) {
    MORTAR_TRY(call.node.gate.check_read());
    if (wanted_epoch < 0) return Position();
    const LeaderEpoch wanted =
        record_epoch(*MORTAR_TRY(term.view.find(key.topic_id)), wanted_epoch);
    if (wanted > term.leader_epoch) return Position();
    const EpochEnd end = MORTAR_TRY(find_epoch_end(call.fiber, term, key, wanted));
    return Position{.offset = offset_of(end.next),
                    .leader_epoch = std::min(shown_epoch(end.leader_epoch), wanted_epoch)};
}

// The offset before which the partition's records may be deleted.
Result<Position> check_deletion(Call& call, Term& term, PartitionKey key, std::int64_t offset) {
    MORTAR_TRY(call.node.gate.check_change());
    const CleanupPolicy policy = MORTAR_TRY(term.view.find(key.topic_id))->cleanup;
    if (policy.compacts && !policy.deletes) return Position{Code::POLICY_VIOLATION};
    const std::int64_t end = offset_of(MORTAR_TRY(term.view.range_of(key)).last.next());
    if (offset == POSITION_LATEST) offset = end;
    if (offset < 0 || offset > end) return Position{Code::OFFSET_OUT_OF_RANGE};
    return Position{Code::NONE, offset};
}

Result<void> purge_before(Call& call, Term& term, const FoundTopic& topic,
                          const std::vector<Position>& positions) {
    MORTAR_TRY(call.node.gate.check_change());
    // It also covers partitions that are added meanwhile.
    std::vector<Sequence> through(PARTITION_COUNT_MAX);
    for (const Position& position : positions) {
        if (position.code != Code::NONE) continue;
        Sequence& last = through[topic.key(position.index).partition.value];
        last = std::max(last, Sequence(static_cast<std::uint64_t>(position.offset)));
    }
    call.access.audit_start(TopicAction::PURGE, topic.native_name);
    MORTAR_TRY(
        term.topics.purge(call.fiber, topic.topic_id, false, through, PurgeKind::DELETE_RECORDS));
    return {};
}

// One mutation serves all checked positions of the topic. Each becomes its partition's new start, or an error.
bool delete_records(Call& call, std::string_view name, TopicId checked_id,
                    std::vector<Position>& positions) {
    if (std::ranges::count(positions, Code::NONE, &Position::code) == 0) return false;
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    FoundTopic topic = call.find_topic(term, name, Right::DELETE);
    if (topic.code == Code::NONE && topic.topic_id != checked_id)
        topic.code = Code::UNKNOWN_TOPIC_OR_PARTITION;
    const Result<void> purged =
        topic.code == Code::NONE ? purge_before(call, **term, topic, positions) : Result<void>();
    for (Position& position : positions) {
        if (position.code != Code::NONE) continue;
        Position result{topic.code};
        if (topic.code == Code::NONE) {
            const Result<TopicView::Range> range =
                purged.ok() ? (*term)->view.range_of(topic.key(position.index)) : purged.error();
            call.access.audit(TopicAction::PURGE, topic.native_name,
                              range.ok() ? nullptr : &range.error());
            result = range.ok() ? Position{Code::NONE, offset_of(range->first)}
                                : Position{partition_code(range.error())};
            // A native group or a backup still needs some of them.
            if (range.ok() && result.offset < position.offset) result.code = Code::POLICY_VIOLATION;
        }
        result.index = position.index;
        position = result;
    }
    return topic.code == Code::NONE && purged.ok();
}

// The partitions of a request wait for the object store together.
class DelayedPositions {
  public:
    using Resolve = std::function<Result<Position>()>;

    StoreWait& store_wait() { return store_wait_; }
    // The position must stay in its place until `finish`. It has an error that clients retry while it is delayed.
    void resolve(Position& position, Resolve find) {
        const std::int32_t index = position.index;
        const Result<Position> found = find();
        const bool is_delayed =
            found.is(ErrorCode::STORE_UNAVAILABLE) || found.is(ErrorCode::TIMED_OUT);
        position = found.ok() ? *found
                              : Position{is_delayed ? Code::REQUEST_TIMED_OUT
                                                    : partition_code(found.error())};
        position.index = index;
        if (is_delayed) delayed_.emplace_back(&position, std::move(find));
    }
    void finish(Call& call, MonoTime deadline) {
        Env& env = call.node.env;
        while (!delayed_.empty() && env.clock.now() < deadline) {
            const Result<void> woken =
                store_wait_.wait(call.fiber, deadline_after(env.clock, POSITION_RECHECK_INTERVAL));
            if (woken.is(ErrorCode::CANCELLED)) return;
            // The next election must not wait for this request.
            if (!woken.ok() && call.node.gate.check_read().ok() && env.clock.now() < deadline)
                continue;
            for (auto& [position, find] : std::exchange(delayed_, {})) {
                resolve(*position, std::move(find));
                env.scheduler.yield_if_due(call.fiber);
            }
        }
    }

  private:
    StoreWait store_wait_{StoreWait::Purpose::LOOK_UP};
    std::vector<std::pair<Position*, Resolve>> delayed_;
};

template <class Wanted, class Resolve>
std::vector<TopicResult<Position>> serve_positions(
    Call& call, const std::vector<TopicOf<Wanted>>& topics, Right right, const Resolve& resolve,
    Duration store_wait_max = POSITION_STORE_WAIT_MAX) {
    const MonoTime store_deadline = deadline_after(call.node.env.clock, store_wait_max);
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    std::vector<NotedTopic> noted;
    noted.reserve(topics.size());
    for (const TopicOf<Wanted>& wanted : topics) {
        noted.push_back(note_topic(call, term, wanted, right));
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    const MonoTime deadline = deadline_after(call.node.env.clock, QUORUM_TIMEOUT);
    DelayedPositions delayed;
    for (std::size_t t = 0; t < topics.size(); ++t) {
        wait_for_ends(call, term, noted[t], deadline);
        for (std::size_t i = 0; i < topics[t].partitions.size(); ++i) {
            if (Position& position = noted[t].positions[i]; position.code == Code::NONE) {
                delayed.resolve(position, [&, t, i] {
                    return resolve(**term, noted[t].topic, topics[t].partitions[i],
                                   delayed.store_wait());
                });
            }
            call.node.env.scheduler.yield_if_due(call.fiber);
        }
    }
    delayed.finish(call, store_deadline);
    std::vector<TopicResult<Position>> results;
    results.reserve(topics.size());
    for (std::size_t t = 0; t < topics.size(); ++t)
        results.push_back({std::string(topics[t].name), std::move(noted[t].positions)});
    return results;
}

}  // namespace

ListOffsetsResponse serve(Call& call, const ListOffsetsRequest& request) {
    const auto resolve = [&](Term& term, const FoundTopic& topic, const PartitionAt& at,
                             StoreWait& store_wait) {
        return find_position(call, term, topic.key(at.index), at.position,
                             request.isolation_level != READ_UNCOMMITTED, store_wait);
    };
    const Duration store_wait_max =
        request.timeout_ms > 0 ? std::min(milliseconds(request.timeout_ms), POSITION_STORE_WAIT_MAX)
                               : POSITION_STORE_WAIT_MAX;
    return {serve_positions(call, request.topics, Right::SEE, resolve, store_wait_max)};
}

OffsetForLeaderEpochResponse serve(Call& call, const OffsetForLeaderEpochRequest& request) {
    const auto resolve = [&call](Term& term, const FoundTopic& topic,
                                 const OffsetForLeaderEpochRequest::Partition& partition,
                                 StoreWait&) {
        return find_end_of(call, term, topic.key(partition.index), partition.wanted_epoch);
    };
    return {serve_positions(call, request.topics, Right::SEE, resolve)};
}

DeleteRecordsResponse serve(Call& call, const DeleteRecordsRequest& request) {
    std::map<std::optional<std::string>, TopicId> checked_ids;
    const auto check = [&](Term& term, const FoundTopic& topic, const PartitionAt& at, StoreWait&) {
        checked_ids.emplace(kafka_topic_name(topic.native_name), topic.topic_id);
        Result<Position> end = check_deletion(call, term, topic.key(at.index), at.position);
        if (!end.ok()) call.access.audit(TopicAction::PURGE, topic.native_name, &end.error());
        return end;
    };
    std::vector<TopicResult<Position>> results =
        serve_positions(call, request.topics, Right::DELETE, check);
    change_each(call, results.size(), [&](Call& own, std::size_t index) {
        TopicResult<Position>& topic = results[index];
        return delete_records(own, topic.name, checked_ids[topic.name], topic.partitions);
    });
    return {std::move(results)};
}

}  // namespace mortar::kafka
