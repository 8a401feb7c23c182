#include "sim/acceptance/gap_archive.h"

#include "core/backup/archive.h"
#include "core/batch/kafka_batch.h"
#include "core/batch/native_batch.h"
#include "sim/base/archive_source.h"

namespace mortar::sim {

void CraftedLog::add(RecordKind kind, ByteSpan value, std::uint64_t span) {
    Record record;
    record.sequence = last_.next();
    record.leader_epoch = LeaderEpoch(1);
    record.kind = kind;
    record.value = value;
    record.span = span;
    encode_record(bytes_, record);
    last_ = record.last();
}

std::string CraftedLog::note_message(std::uint32_t index) {
    messages_.push_back(last_.next().plus(index));
    return value_of(messages_.back());
}

void CraftedLog::add_message() {
    add(RecordKind::CLIENT, as_byte_span(note_message(0)));
}

void CraftedLog::add_native_batch(std::uint32_t count) {
    NativeBatchWriter writer;
    for (std::uint32_t i = 0; i < count; ++i)
        writer.add({{}, as_byte_span(note_message(i)), {}});
    add(RecordKind::NATIVE_BATCH, writer.value(), count);
}

void CraftedLog::add_kafka_batch(std::uint32_t count, std::uint32_t span) {
    ByteVector sent;
    mortar::kafka::BatchWriter writer(sent, 0);
    for (std::uint32_t i = 0; i < count; ++i)
        writer.add({.value = as_byte_span(note_message(i))}, SIZE_MAX);
    writer.finish();
    mortar::kafka::BatchHead head = mortar::kafka::peek_batch(sent);
    head.last_offset_delta = span - 1;
    const MutableByteSpan stored = MutableByteSpan(sent).subspan(mortar::kafka::BATCH_PREFIX_BYTES);
    mortar::kafka::seal_batch(stored, head);
    add(RecordKind::KAFKA_BATCH, stored, span);
}

Result<ByteVector> replace_logs(Fiber& fiber, ByteSpan archive,
                                const std::map<TopicId, CraftedLog>& logs) {
    ByteVector result;
    backup::ArchiveWriter writer([&result](Fiber&, ByteSpan bytes) -> Result<void> {
        ByteWriter(result).bytes(bytes);
        return {};
    });
    const auto copy = [&](Fiber& own, const backup::Contents&, const backup::Contents::Place& place,
                          backup::Section section, ByteSpan payload) -> Result<void> {
        if (section == backup::Section::MANIFEST) {
            BackupManifest manifest = MORTAR_TRY(BackupManifest::decode(payload));
            for (BackupManifest::Log& log : manifest.logs) {
                if (logs.contains(log.key.topic_id)) log.last = logs.at(log.key.topic_id).last();
            }
            return writer.add(own, section, manifest.encode());
        }
        const auto crafted = logs.find(place.log.key.topic_id);
        if (section != backup::Section::RECORDS || crafted == logs.end())
            return writer.add(own, section, payload);
        if (place.next > Sequence(1)) return {};
        return writer.add(own, section, crafted->second.bytes());
    };
    MORTAR_TRY(backup::read_archive(fiber, archive_source(archive), copy));
    return result;
}

}  // namespace mortar::sim
