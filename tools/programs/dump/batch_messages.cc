#include "tools/programs/dump/batch_messages.h"

#include "core/batch/kafka_cursor.h"
#include "core/batch/kafka_message.h"
#include "core/batch/native_batch.h"

namespace mortar::dump {
namespace {

Error span_mismatch() {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "the messages do not match the batch's span");
}

Record message_at(Record record, std::uint64_t index, const NativeMessage& contents) {
    record.kind = RecordKind::CLIENT;
    record.span = 1;
    record.sequence = record.sequence.plus(index);
    if (record.producer_id != ProducerId(0)) record.producer_seq.value += index;
    record.key = contents.key;
    record.value = contents.value;
    record.extensions = contents.extensions;
    return record;
}

Result<void> for_each_native_message(const Record& batch, const OnMessage& on_message) {
    NativeBatchCursor cursor(batch.value);
    for (std::uint64_t i = 0; i < batch.span; ++i) {
        const std::optional<NativeMessage> message = cursor.next();
        if (!message) return span_mismatch();
        on_message(message_at(batch, i, *message));
    }
    if (!cursor.finished()) return span_mismatch();
    return {};
}

Result<void> for_each_kafka_message(const Record& batch, const OnMessage& on_message) {
    const kafka::BatchView view = MORTAR_TRY(kafka::view_batch(batch.value));
    kafka::BatchCursor cursor(view);
    Yielder yielder;
    ByteVector extensions;
    ByteVector buffer;
    for (std::uint64_t lowest = 0; MORTAR_TRY(cursor.next(yielder));) {
        const std::uint64_t index = cursor.offset_delta();
        if (index < lowest || index >= batch.span) return span_mismatch();
        lowest = index + 1;
        const kafka::Message message = MORTAR_TRY(cursor.read(yielder));
        extensions.clear();
        const ByteSpan key = kafka::translate_message(message, extensions, buffer);
        on_message(message_at(batch, index, {key, message.value.value_or(ByteSpan()), extensions}));
    }
    return {};
}

}  // namespace

Result<void> for_each_message(const Record& batch, const OnMessage& on_message) {
    if (batch.kind == RecordKind::NATIVE_BATCH) return for_each_native_message(batch, on_message);
    if (batch.kind == RecordKind::KAFKA_BATCH) return for_each_kafka_message(batch, on_message);
    return {};
}

}  // namespace mortar::dump
