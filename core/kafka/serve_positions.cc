// ListOffsets and DeleteRecords: where a partition begins and ends, and moving its beginning.
#include "core/kafka/handlers.h"
#include "core/kafka/stored_message.h"

namespace mortar::kafka {
namespace {

constexpr std::int64_t POSITION_LATEST = -1;
constexpr std::int64_t POSITION_EARLIEST = -2;

// Afterwards each partition without an error includes all that was acknowledged before the request.
std::vector<Position> wait_for_ends(Call& call, const Result<std::shared_ptr<Term>>& term,
                                    const FoundTopic& topic,
                                    const std::vector<PartitionAt>& partitions) {
    std::vector<Position> positions;
    std::vector<PartitionIndex> valid;
    for (const PartitionAt& partition : partitions) {
        positions.push_back({topic.code_of(partition.index)});
        if (positions.back().code == Code::NONE)
            valid.push_back(topic.key(partition.index).partition);
    }
    if (valid.empty()) return positions;
    const Result<void> leads = call.node.gate.check_read();
    const Result<TopicView::Skipped> skipped =
        leads.ok() ? (*term)->view.wait_for_available_ends(call.fiber, topic.topic_id, valid)
                   : leads.error();
    for (std::size_t i = 0; i < positions.size(); ++i) {
        if (positions[i].code != Code::NONE) continue;
        if (!skipped.ok()) {
            positions[i].code = partition_code(skipped.error());
        } else if (const auto why = skipped->find(topic.key(partitions[i].index).partition);
                   why != skipped->end()) {
            positions[i].code = partition_code(why->second);
        }
    }
    return positions;
}

Result<Position> find_by_time(Call& call, Term& term, PartitionKey key, std::int64_t unix_ms) {
    constexpr std::uint64_t SCAN_BYTES = 64u << 10;
    Sequence next = MORTAR_TRY(term.reader.first_at_or_after(
        call.fiber, key, static_cast<std::uint64_t>(unix_ms), latest_event_time_of));
    // That is the record, unless retention has removed the one that raised the latest time.
    ByteVector headers;
    for (const Sequence last = MORTAR_TRY(term.view.range_of(key)).last; next <= last;) {
        MORTAR_TRY(call.node.gate.check_read());
        const RecordBatch batch = MORTAR_TRY(term.reader.read_records(
            call.fiber, key.topic_id, {key.partition, next}, UINT32_MAX, SCAN_BYTES));
        for (const Record& record : batch.records) {
            const std::int64_t timestamp = message_of(record, headers).timestamp_unix_ms;
            if (timestamp >= unix_ms)
                return Position{Code::NONE, offset_of(record.sequence), timestamp};
        }
        next = batch.records.back().sequence.next();
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    return Position();
}

Result<Position> find_position(Call& call, Term& term, PartitionKey key, std::int64_t wanted) {
    while (true) {
        MORTAR_TRY(call.node.gate.check_read());
        const TopicView::Range range = MORTAR_TRY(term.view.range_of(key));
        if (wanted == POSITION_LATEST) return Position{Code::NONE, offset_of(range.last.next())};
        if (wanted == POSITION_EARLIEST) return Position{Code::NONE, offset_of(range.first)};
        if (wanted < 0) return Position{Code::UNSUPPORTED_VERSION};
        Result<Position> found = find_by_time(call, term, key, wanted);
        if (!found.is(ErrorCode::OUT_OF_RANGE)) return found;
    }
}

Result<Position> delete_before(Call& call, Term& term, PartitionKey key, std::int64_t offset) {
    MORTAR_TRY(call.node.gate.check_change());
    const std::int64_t end = offset_of(MORTAR_TRY(term.view.range_of(key)).last.next());
    if (offset == POSITION_LATEST) offset = end;
    if (offset < 0 || offset > end) return Position{Code::OFFSET_OUT_OF_RANGE};
    // It also covers partitions that are added meanwhile.
    std::vector<Sequence> through(PARTITION_COUNT_MAX);
    through[key.partition.value] = Sequence(static_cast<std::uint64_t>(offset));
    MORTAR_TRY(term.serving.topics.purge(call.fiber, key.topic_id, false, through,
                                         PurgeKind::DELETE_RECORDS));
    const std::int64_t start = offset_of(MORTAR_TRY(term.view.range_of(key)).first);
    // A native group or a backup still needs some of them.
    return Position{start < offset ? Code::POLICY_VIOLATION : Code::NONE, start};
}

template <class Resolve>
std::vector<TopicResult<Position>> serve_positions(Call& call,
                                                   const std::vector<TopicOf<PartitionAt>>& topics,
                                                   Right right, const Resolve& resolve) {
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    std::vector<TopicResult<Position>> results;
    results.reserve(topics.size());
    for (const auto& [name, partitions, id] : topics) {
        const FoundTopic topic = call.find_topic(term, name, right);
        std::vector<Position> positions = wait_for_ends(call, term, topic, partitions);
        for (std::size_t i = 0; i < partitions.size(); ++i) {
            if (positions[i].code == Code::NONE) {
                const Result<Position> found = resolve(**term, topic, partitions[i]);
                positions[i] = found.ok() ? *found : Position{partition_code(found.error())};
            }
            positions[i].index = partitions[i].index;
            call.node.env.scheduler.yield_if_due(call.fiber);
        }
        results.push_back({std::string(name), std::move(positions)});
    }
    return results;
}

}  // namespace

ListOffsetsResponse serve(Call& call, const ListOffsetsRequest& request) {
    const auto resolve = [&call](Term& term, const FoundTopic& topic, const PartitionAt& at) {
        return find_position(call, term, topic.key(at.index), at.position);
    };
    return {serve_positions(call, request.topics, Right::SEE, resolve)};
}

DeleteRecordsResponse serve(Call& call, const DeleteRecordsRequest& request) {
    const auto resolve = [&call](Term& term, const FoundTopic& topic, const PartitionAt& at) {
        Result<Position> start = delete_before(call, term, topic.key(at.index), at.position);
        if (!start.ok() || start->offset >= 0)
            call.access.audit(TopicAction::PURGE, topic.native_name,
                              start.ok() ? nullptr : &start.error());
        return start;
    };
    return {serve_positions(call, request.topics, Right::ADMINISTER, resolve)};
}

}  // namespace mortar::kafka
