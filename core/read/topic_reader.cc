#include "core/read/topic_reader.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/read/original_value.h"

namespace mortar {
namespace {

// A waiting READ polls, because it may watch a thousand partitions and must also notice the end of the term.
constexpr Duration READ_POLL_INTERVAL = milliseconds(10);
// Read and copied before others get their turn.
constexpr std::uint64_t READ_STEP_BYTES = 128u << 10;

ReadMessage to_read_message(PartitionIndex partition, Record record) {
    take_out_of_envelope(record);
    return {{partition, record.sequence},
            record.producer_id,
            record.producer_seq,
            record.kind == RecordKind::REPLAY,
            record.key,
            record.value,
            properties_of(record),
            kafka_fields_of(record)};
}

}  // namespace

Result<std::vector<ReadLocation>> TopicReader::locate(Fiber& fiber, const LocateRequest& request) {
    std::vector<PartitionIndex> partitions{request.partition};
    if (request.partition == ANY_PARTITION)
        partitions = MORTAR_TRY(view_.all_partitions(request.topic_id));
    MORTAR_TRY(view_.wait_for_ends(fiber, request.topic_id, partitions));
    std::vector<ReadLocation> locations;
    for (const PartitionIndex partition : partitions) {
        const PartitionKey key{request.topic_id, partition};
        const Sequence sequence = MORTAR_TRY(resolve(fiber, key, request));
        locations.push_back({{partition, sequence}, MORTAR_TRY(view_.range_of(key)).last});
    }
    return locations;
}

Result<Sequence> TopicReader::resolve(Fiber& fiber, PartitionKey key,
                                      const LocateRequest& request) {
    const TopicView::Range range = MORTAR_TRY(view_.range_of(key));
    const Sequence end = range.last.next();
    switch (request.origin) {
        case LocateRequest::Origin::EARLIEST:
            return range.first;
        case LocateRequest::Origin::LATEST:
            return end;
        case LocateRequest::Origin::SEQUENCE:
            MORTAR_TRY(view_.range_at(key.topic_id, {key.partition, Sequence(request.value)}));
            return Sequence(request.value);
        case LocateRequest::Origin::TIME:
            return first_at_or_after(fiber, key, request.value);
        case LocateRequest::Origin::LAST:
            return Sequence(end.value -
                            std::min(request.value, sequence_distance(range.first, end)));
    }
    MORTAR_UNREACHABLE();
}

// Times rise only within a leader epoch, so it is one binary search for each epoch, the oldest first. Each finds the first
// record that is late enough or belongs to a later epoch, and narrows its range by what the searches before it have read.
Result<Sequence> TopicReader::first_at_or_after(Fiber& fiber, PartitionKey key,
                                                std::uint64_t unix_ms, TimeOf time_of) {
    struct Probe {
        Sequence sequence;
        LeaderEpoch leader_epoch;
        bool is_late_enough = false;
    };
    const Sequence end = MORTAR_TRY(view_.range_of(key)).last.next();
    std::vector<Probe> ahead;  // descending
    std::optional<LeaderEpoch> searched;
    Sequence low;  // all before it is too early
    while (true) {
        // Retention may advance during a read.
        low = std::max(low, MORTAR_TRY(view_.range_of(key)).first);
        if (!ahead.empty() && ahead.back().sequence <= low) {
            const Probe reached = ahead.back();
            ahead.pop_back();
            if (reached.sequence < low) continue;
            if (reached.is_late_enough) return low;
            searched = reached.leader_epoch;
            low = low.next();
            for (; !ahead.empty() && ahead.back().leader_epoch == searched &&
                   !ahead.back().is_late_enough;
                 ahead.pop_back())
                low = ahead.back().sequence.next();
            continue;
        }
        if (low >= end) return low;
        const Sequence high = ahead.empty() ? end : ahead.back().sequence;
        const Sequence middle = searched ? low.plus(sequence_distance(low, high) / 2) : low;
        const Result<RecordBatch> batch =
            read_records(fiber, key.topic_id, {key.partition, middle}, 1, 1);
        if (batch.is(ErrorCode::OUT_OF_RANGE)) {
            low = middle.next();
            continue;
        }
        if (!batch.ok()) return batch.error();
        const Record& record = batch->records.front();
        const Probe probe{middle, record.leader_epoch, time_of(record) >= unix_ms};
        if (probe.leader_epoch == searched && !probe.is_late_enough) {
            low = middle.next();
        } else {
            ahead.push_back(probe);
        }
    }
}

Result<void> TopicReader::read(Fiber& fiber, const ReadRequest& request, MessageSink& result) {
    MORTAR_ASSERT(request.count_max > 0 && request.bytes_max > 0);
    MORTAR_ASSERT(result.count() == 0);
    const MonoTime deadline = request.wait_until;
    MORTAR_TRY(view_.find(request.topic_id));
    MORTAR_TRY(view_.wait_for_ends(fiber, request.topic_id, partitions_of(request.positions)));
    while (true) {
        for (const ReadPosition& position : request.positions) {
            if (!MORTAR_TRY(read_partition(fiber, request, position, result))) break;
        }
        if (result.count() > 0 || env_.clock.now() >= deadline) return {};
        MORTAR_TRY(env_.scheduler.sleep_until(
            fiber, std::min(deadline, deadline_after(env_.clock, READ_POLL_INTERVAL))));
        MORTAR_TRY(check_lease_());
    }
}

Result<bool> TopicReader::read_partition(Fiber& fiber, const ReadRequest& request,
                                         ReadPosition position, MessageSink& result) {
    const std::size_t count_max = request.count_max;
    const std::size_t bytes_max = request.bytes_max;
    MORTAR_ASSERT(result.count() < count_max);
    while (position.sequence <= MORTAR_TRY(view_.range_at(request.topic_id, position)).last) {
        const RecordBatch batch =
            MORTAR_TRY(read_records(fiber, request.topic_id, position, count_max - result.count(),
                                    std::min<std::uint64_t>(bytes_max, READ_STEP_BYTES)));
        for (const Record& record : batch.records) {
            const ReadMessage message = to_read_message(position.partition, record);
            const std::size_t bytes = result.size_with(message);
            if (result.count() > 0 && bytes > bytes_max) return false;
            result.add(message);
            if (result.count() == count_max || bytes >= bytes_max) return false;
        }
        position.sequence = batch.records.back().sequence.next();
        env_.scheduler.yield(fiber);
    }
    return true;
}

Result<RecordBatch> TopicReader::read_records(Fiber& fiber, TopicId topic_id,
                                              const ReadPosition& from, std::uint64_t count_max,
                                              std::uint64_t bytes_max) {
    MORTAR_ASSERT(count_max > 0);
    const TopicView::Range range = MORTAR_TRY(view_.range_at(topic_id, from));
    if (from.sequence <= range.last) {
        const Sequence through = std::min(range.last, from.sequence.plus(count_max - 1));
        Result<RecordBatch> batch = range.partition->read(fiber, from.sequence, through, bytes_max);
        if (batch.ok()) {
            MORTAR_ASSERT(!batch->records.empty() &&
                          batch->records.front().sequence == from.sequence);
            MORTAR_ASSERT(batch->records.back().sequence <= through);
        }
        if (batch.ok() || batch.is(ErrorCode::CANCELLED)) return batch;
        // A deletion, retention or corruption has an error of its own.
        MORTAR_TRY(view_.range_at(topic_id, from));
    }
    return make_error(ErrorCode::QUORUM_LOST, "partition " + log_name({topic_id, from.partition}) +
                                                  " cannot be read at present: retry");
}

}  // namespace mortar
