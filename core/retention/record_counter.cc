#include "core/retention/record_counter.h"

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

constexpr std::uint64_t COUNTED_BYTES_PER_ROUND = 64U << 20;
constexpr std::uint64_t COUNTED_BYTES_PER_READ = 256U << 10;

// The last sequence before the segment that holds this one.
Sequence before_segment_of(const PartitionLog& log, Sequence sequence) {
    Sequence before = log.trimmed().last;
    for (const SegmentExtent& segment : log.extents()) {
        if (segment.last < sequence) before = segment.last;
    }
    return before;
}

}  // namespace

bool RecordCounter::Reading::fits(const Partition& partition) const {
    return log.lock().get() == &partition.log() && through == partition.tally().known_after() &&
           tally.last() >= partition.trimmed().last;
}

void RecordCounter::begin_round() {
    round_bytes_ = COUNTED_BYTES_PER_ROUND;
}

// Topics share a round, so that a small one does not wait for a large one.
void RecordCounter::begin_topic(TopicId topic_id, bool may_read) {
    unfinished_.erase(topic_id);
    topic_id_ = topic_id;
    may_read_ = may_read;
    topic_bytes_ =
        std::max(COUNTED_BYTES_PER_ROUND / (unfinished_.size() + 1), COUNTED_BYTES_PER_READ);
}

Result<void> RecordCounter::recount(Fiber& fiber, PartitionKey key, Sequence start_after,
                                    Sequence through, std::vector<SegmentExtent>& pieces) {
    if (may_read_ && !MORTAR_TRY(read_back(fiber, key))) unfinished_.insert(topic_id_);
    const Partition* partition = partitions_.find(key);
    const auto bytes_after = [&](Sequence after) -> std::uint64_t {
        if (partition == nullptr) return 0;
        return partition->tally().bytes_between(after,
                                                std::min(through, partition->readable_seq()));
    };
    std::uint64_t left = bytes_after(start_after);
    for (SegmentExtent& piece : pieces) {
        const std::uint64_t rest = std::min(left, bytes_after(piece.last));
        piece.size_bytes = std::exchange(left, rest) - rest;
    }
    return {};
}

Result<bool> RecordCounter::read_back(Fiber& fiber, PartitionKey key) {
    std::map<PartitionKey, Reading>& readings = readings_[topic_id_];
    while (true) {
        Partition* partition = partitions_.find(key);
        if (partition == nullptr || partition->is_closed() || partition->is_quarantined())
            return false;
        const Sequence through = partition->tally().known_after();
        if (through <= partition->trimmed().last) break;
        Reading& reading = readings[key];
        if (!reading.fits(*partition))
            reading = {partition->shared_log(), through,
                       RecordTally(before_segment_of(partition->log(), through))};
        if (reading.tally.last() == through) {
            partition->prepend_tally(reading.tally);
            continue;
        }
        if (std::min(round_bytes_, topic_bytes_) == 0 || through > partition->readable_seq())
            return false;
        const Result<RecordBatch> read =
            partition->read(fiber, reading.tally.last().next(), through, COUNTED_BYTES_PER_READ);
        if (read.is(ErrorCode::CANCELLED)) return read.error();
        if (!read.ok() || read->records.back().last() > through) return false;
        std::uint64_t bytes = 0;
        for (const Record& record : read->records) {
            reading.tally.add(record.last(), tallied_bytes(record));
            bytes += record_bytes(record);
        }
        round_bytes_ -= std::min(round_bytes_, bytes);
        topic_bytes_ -= std::min(topic_bytes_, bytes);
        fiber.scheduler().yield_if_due(fiber);
    }
    readings.erase(key);
    return true;
}

void RecordCounter::forget(TopicId topic_id) {
    unfinished_.erase(topic_id);
    readings_.erase(topic_id);
}

}  // namespace mortar
