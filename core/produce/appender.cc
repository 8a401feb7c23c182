#include "core/produce/appender.h"

#include <algorithm>

namespace mortar {

Result<Appended> Appender::append(Partition& partition, Record record) const {
    pass_lost_positions(partition);
    record = stamp(record);
    ByteVector marked;
    Admission::mark_clock_step(partition, record, marked);
    return write(partition, record);
}

Result<Appended> Appender::append(Partition& partition, const BatchRequest& batch,
                                  ProducerSeq first_seq) const {
    pass_lost_positions(partition);
    Record record = stamp({});
    record.producer_id = batch.origin.producer_id;
    if (record.producer_id != ProducerId(0)) record.producer_seq = first_seq;
    return batch.whole ? append_whole(partition, record, *batch.whole)
                       : append_each(partition, record, batch.messages);
}

Result<Appended> Appender::append(Partition& partition, const Marker& marker) const {
    pass_lost_positions(partition);
    Record record = stamp({});
    record.producer_id = marker.producer_id;
    const ByteVector value = encode_marker(marker, record.leader_epoch, record.timestamp_unix_ms);
    return append_whole(partition, record, {value, 1, record.timestamp_unix_ms});
}

Result<Appended> Appender::append(Partition& partition, const ImportedRange& range) const {
    Record record = stamp({});
    record.kind = range.batch.empty() ? RecordKind::GAP : RecordKind::KAFKA_BATCH;
    record.span = range.span;
    record.value = range.batch;
    ByteVector extensions;
    if (!range.batch.empty()) append_extension(extensions, Extension::IMPORTED, {});
    record.extensions = extensions;
    return append_spanning(partition, record, range.latest_event_unix_ms);
}

// It gets no mark for a step of the clock: nobody searches a companion by time, and its extensions may be full.
Result<Appended> Appender::append_chunk(Partition& partition, const Record& chunk) const {
    return write(partition, stamp(chunk));
}

void Appender::jump_if_restored(Partition& partition) const {
    const LeaderEpoch restored = options_.term.restored_epoch;
    // Imported records keep their source's offsets, so the positions that were lost come after them.
    const bool has_own_record =
        partition.end().leader_epoch > restored && !admission_.is_just_promoted(partition);
    if (has_own_record || !admission_.has_restored_positions(partition.key().topic_id, restored))
        return;
    ImportedRange gap;
    gap.span = jump_span(partition.end().last, clock_.recent_wall_unix_ms());
    MORTAR_SOMETIMES(true, "restore: a partition jumps over lost positions");
    // If the log has failed, the record that follows is refused too.
    if (gap.span > 0) (void)append(partition, gap);
}

Record Appender::stamp(Record record) const {
    record.timestamp_unix_ms = clock_.recent_wall_unix_ms();
    record.leader_epoch = options_.term.leader_epoch;
    return record;
}

Result<Appended> Appender::append_whole(Partition& partition, Record record,
                                        const EncodedBatch& batch) const {
    record.kind = RecordKind::KAFKA_BATCH;
    record.span = batch.count;
    record.value = batch.value;
    return append_spanning(partition, record, batch.latest_event_unix_ms);
}

Result<Appended> Appender::append_spanning(Partition& partition, Record record,
                                           std::uint64_t latest_event_unix_ms) const {
    ByteVector extensions(record.extensions.begin(), record.extensions.end());
    if (const std::uint64_t latest = partition.latest_stored_time_in(record.leader_epoch);
        latest > record.timestamp_unix_ms)
        append_latest_time(extensions, latest);
    // Without it a gap would count as an event of today, and a search by time would have to scan the old records after it.
    if (const std::uint64_t latest = partition.latest_event_time_in(record.leader_epoch);
        latest > latest_event_unix_ms || record.kind == RecordKind::GAP)
        append_latest_event_time(extensions, latest);
    record.extensions = extensions;
    return write(partition, record);
}

// Nothing suspends here, so no other record comes between those of the batch, and the log cannot fail between them.
Result<Appended> Appender::append_each(Partition& partition, Record record,
                                       std::span<const BatchMessage> messages) const {
    const ProducerSeq first_seq = record.producer_seq;
    const std::uint64_t latest_time = partition.latest_stored_time_in(record.leader_epoch);
    std::uint64_t latest_event = partition.latest_event_time_in(record.leader_epoch);
    ByteVector extensions;
    Appended appended;
    for (std::uint32_t index = 0; index < messages.size(); ++index) {
        const BatchMessage& message = messages[index];
        BatchMark mark = message.mark;
        mark.index = index;
        mark.is_last = index + 1 == messages.size();
        if (mark.event_unix_ms > 0)
            latest_event = std::max(latest_event, static_cast<std::uint64_t>(mark.event_unix_ms));
        mark.latest_event_unix_ms = latest_event;
        extensions.clear();
        append_batch_mark(extensions, mark, record.timestamp_unix_ms);
        ByteWriter(extensions).bytes(message.extensions);
        if (record.timestamp_unix_ms < latest_time) append_latest_time(extensions, latest_time);
        if (record.producer_id != ProducerId(0)) record.producer_seq = first_seq.plus(index);
        record.key = message.key;
        record.value = message.value;
        record.extensions = extensions;
        const Result<Appended> written = write(partition, record);
        MORTAR_ASSERT(written.ok() || index == 0);
        if (!written.ok()) return written.error();
        appended = {written->sequence, appended.bytes + written->bytes};
    }
    return appended;
}

// The log's buffer and the producer's window change in one step, which nothing can come between.
Result<Appended> Appender::write(Partition& partition, const Record& record) const {
    MORTAR_ASSERT(!partition.is_quarantined());
    MORTAR_ASSERT(record.leader_epoch == options_.term.leader_epoch);
    const Result<Sequence> last = partition.append(record);
    if (!last.ok()) return make_error(ErrorCode::QUORUM_LOST, "the partition's log failed: retry");
    return Appended{*last, static_cast<std::uint32_t>(record_bytes(record))};
}

}  // namespace mortar
