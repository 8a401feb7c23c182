// Builds and compares Kafka batches for tests.
#pragma once

#include <string>

#include "core/base/hash.h"
#include "core/batch/kafka_cursor.h"
#include "core/batch/kafka_message.h"
#include "core/produce/publish_request.h"

namespace mortar::testing {

inline constexpr std::size_t BATCH_ATTRIBUTES_AT = 21;

// checked: a batch from its attributes on.
inline ByteVector frame_batch(ByteSpan checked) {
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.u64(0);
    writer.u32(static_cast<std::uint32_t>(checked.size() + 9));
    writer.u32(0);
    writer.u8(2);
    writer.u32(crc32c(checked));
    writer.bytes(checked);
    return bytes;
}

inline ByteVector batch_of(const std::vector<kafka::Message>& messages) {
    ByteVector bytes;
    kafka::BatchWriter writer(bytes, 0);
    for (const kafka::Message& message : messages)
        writer.add(message, SIZE_MAX);
    writer.finish();
    return bytes;
}

// As the Publisher appends it. It borrows from both arguments.
inline Record record_of(const BatchMessage& message, ByteVector& extensions) {
    Record record;
    record.timestamp_unix_ms = 1'700'000'000'000;
    append_batch_mark(extensions, message.mark, record.timestamp_unix_ms);
    ByteWriter(extensions).bytes(message.extensions);
    record.key = message.key;
    record.value = message.value;
    record.extensions = extensions;
    return record;
}

inline std::string text_of(const kafka::Message& message) {
    const auto text = [](const kafka::NullableBytes& bytes) {
        return bytes ? "'" + std::string(as_string_view(*bytes)) + "'" : "null";
    };
    std::string all = std::to_string(message.timestamp_unix_ms) + " " + text(message.key) + " " +
                      text(message.value);
    for (const kafka::Header& header : kafka::decode_headers(message.headers))
        all += " " + std::string(header.name) + "=" + text(header.value);
    return all;
}

inline std::vector<std::string> texts_of(const kafka::BatchView& batch) {
    std::vector<std::string> texts;
    Yielder never;
    for (kafka::BatchCursor cursor(batch); cursor.next(never).value();)
        texts.push_back(text_of(cursor.read(never).value()));
    return texts;
}

}  // namespace mortar::testing
