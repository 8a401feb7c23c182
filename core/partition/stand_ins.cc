#include "core/partition/stand_ins.h"

#include <algorithm>

#include "core/batch/batch_mark.h"
#include "core/meta/kafka_group_record.h"

namespace mortar {
namespace {

ByteVector placeholder_value() {
    ByteVector value;
    ByteWriter writer(value);
    writer.u8(GROUP_RECORD_VERSION);
    writer.u8(static_cast<std::uint8_t>(GroupRecord::GROUP_DELETED));
    writer.u16(static_cast<std::uint16_t>(PLACEHOLDER_GROUP.size()));
    writer.bytes(as_byte_span(PLACEHOLDER_GROUP));
    return value;
}

// Each chunk covers one sequence of the source, and the last one the rest.
ChunkHead empty_chunk_head(const Hole& hole, Sequence sequence) {
    ChunkHead head = hole.chunks;
    head.first = head.first.plus(sequence_distance(hole.first, sequence));
    head.last = sequence == hole.last ? std::max(head.first, head.last) : head.first;
    return head;
}

}  // namespace

Sequence append_stand_in(ByteVector& into, const Hole& hole, LogContent content, Sequence from,
                         Sequence through) {
    MORTAR_ASSERT(hole.first <= from && from <= through && through <= hole.last);
    Record record;
    ByteVector value;
    ByteVector extensions;
    ChunkWriter chunk(Sequence(1));
    if (content == LogContent::CHUNKS) {
        record = chunk.finish(empty_chunk_head(hole, from)).value();
    } else if (content == LogContent::KAFKA_GROUPS) {
        value = placeholder_value();
        record.value = value;
    } else {
        if (const std::uint64_t index = sequence_distance(hole.first, from);
            index < hole.markers.size()) {
            value = encode_marker(hole.markers[index], hole.leader_epoch, hole.unix_ms);
            record.kind = RecordKind::KAFKA_BATCH;
            record.producer_id = hole.markers[index].producer_id;
            record.value = value;
        } else {
            record.kind = RecordKind::GAP;
            record.span = sequence_distance(from, through) + 1;
        }
        append_latest_event_time(extensions, hole.event_unix_ms);
        record.extensions = extensions;
    }
    record.sequence = from;
    record.leader_epoch = hole.leader_epoch;
    record.timestamp_unix_ms = hole.unix_ms;
    encode_record(into, record);
    return record.last();
}

}  // namespace mortar
