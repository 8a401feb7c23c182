#include "core/read/stored_reader.h"

#include "core/batch/marker.h"

namespace mortar {
namespace {

// Each further attempt needs another step of compaction to overtake the read.
constexpr int STORED_READ_ATTEMPTS_MAX = 32;

}  // namespace

Result<StoredRecords> StoredReader::read(Fiber& fiber, PartitionKey key, Sequence from,
                                         Sequence through, std::uint64_t bytes_max,
                                         const ReadFilter& filter) {
    MORTAR_ASSERT(from <= through && filter.count_max > 0);
    const WantedRecords wanted{from, through, filter.count_max, bytes_max};
    for (int attempt = 0; attempt < STORED_READ_ATTEMPTS_MAX; ++attempt) {
        const PassPlace place = place_of(key, from);
        Result<RecordBatch> batch = place.pass == NOT_COMPACTED
                                        ? read_log(fiber, key, wanted, filter.visibility)
                                        : companions_.read(fiber, place, wanted);
        const PassPlace now = place_of(key, from);
        if (batch.ok() && now.pass == place.pass)
            return StoredRecords{std::move(batch).value(), place.pass};
        if (batch.is(ErrorCode::CANCELLED) || now == place) return batch.error();
        MORTAR_SOMETIMES(true, "read: compaction overtakes a read");
    }
    return changed_meanwhile(key);
}

PassPlace StoredReader::place_of(PartitionKey key, Sequence sequence) const {
    const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
    const std::size_t index = key.partition.value;
    if (topic == nullptr || sequence > topic->compaction.log_through(index)) return {};
    const PartitionCompaction& state = topic->compaction.of(index);
    const PartitionKey log{topic->compaction.companion, key.partition};
    const Topic* companion = metadata_.catalog().find_topic(log.topic_id);
    MORTAR_ASSERT(companion != nullptr);
    const Sequence trimmed = companion->retention.trimmed_through(index);
    if (sequence > state.cursor) return {log, state.pass - 1, trimmed.next(), state.pass_after};
    return {log, state.pass, std::max(trimmed, state.pass_after).next(), state.pass_last};
}

const Partition* StoredReader::companion_at(PartitionKey key, Sequence sequence) const {
    const PassPlace place = place_of(key, sequence);
    return place.pass == NOT_COMPACTED ? nullptr : partitions_.find(place.log);
}

Result<RecordBatch> StoredReader::read_log(Fiber& fiber, PartitionKey key,
                                           const WantedRecords& wanted, Visibility visibility) {
    const Sequence through = wanted.from.plus(
        std::min(wanted.count_max - 1, sequence_distance(wanted.from, wanted.through)));
    Partition* partition = partitions_.find(key);
    if (partition == nullptr || partition->flushed() < through) return changed_meanwhile(key);
    RecordBatch batch = MORTAR_TRY(partition->read(fiber, wanted.from, through, wanted.bytes_max));
    if (visibility == Visibility::STORED) return batch;
    for (Record& record : batch.records) {
        if (is_transactional(record)) MORTAR_TRY(hide(key, visibility, record));
    }
    return batch;
}

Result<void> StoredReader::hide(PartitionKey key, Visibility visibility, Record& record) const {
    if (!is_marker(record)) {
        if (visibility == Visibility::UNCOMMITTED) return {};
        const Partition* partition = partitions_.find(key);
        if (partition == nullptr || !knows_outcome(*partition, record.sequence))
            return changed_meanwhile(key);
        if (!partition->is_aborted(record)) return {};
    }
    record = gap_record(record.sequence, record.last(), record.leader_epoch);
    return {};
}

// A new leader has the markers of all that was stable before it knows that they are committed.
bool knows_outcome(const Partition& partition, Sequence sequence) {
    const auto& open = partition.transactions().open();
    return !partition.is_quarantined() && !partition.is_closed() &&
           partition.trimmed().last < sequence && sequence <= partition.end().last &&
           (open.empty() || sequence < open.begin()->first);
}

}  // namespace mortar
