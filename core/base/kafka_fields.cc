#include "core/base/kafka_fields.h"

#include "core/base/assert.h"
#include "core/base/varint.h"

namespace mortar {
namespace {

constexpr std::uint8_t FIELDS_NULL_VALUE = 1;
constexpr std::uint8_t FIELDS_EMPTY_KEY = 2;
constexpr std::size_t SHORTENED_KEY_BYTES = 255;

// A count, and then names and values with their lengths. Only a value may be null.
bool are_kafka_headers(ByteSpan encoded) {
    constexpr std::size_t LENGTH_BYTES_MAX = 5;
    ByteReader reader(encoded);
    bool is_valid = true;
    const auto read_length = [&](std::int64_t lowest) -> std::size_t {
        const std::size_t before = reader.remaining();
        const std::int64_t length = from_zigzag(read_varint(reader));
        if (length < lowest || before - reader.remaining() > LENGTH_BYTES_MAX) is_valid = false;
        return length < 0 ? 0 : static_cast<std::size_t>(length);
    };
    for (std::size_t left = read_length(1); left > 0 && !reader.failed(); --left) {
        (void)reader.bytes(read_length(0));
        (void)reader.bytes(read_length(-1));
    }
    return is_valid && reader.finished();
}

}  // namespace

ByteVector KafkaFields::encode() const {
    MORTAR_ASSERT(long_key.size() <= KEY_BYTES_MAX);
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.u64(static_cast<std::uint64_t>(timestamp_unix_ms));
    writer.u8((has_null_value ? FIELDS_NULL_VALUE : 0) | (has_empty_key ? FIELDS_EMPTY_KEY : 0));
    writer.u16(static_cast<std::uint16_t>(long_key.size()));
    writer.bytes(long_key);
    writer.u32(static_cast<std::uint32_t>(headers.size()));
    writer.bytes(headers);
    return bytes;
}

std::optional<KafkaFields> KafkaFields::decode(ByteSpan bytes) {
    ByteReader reader(bytes);
    const auto timestamp = static_cast<std::int64_t>(reader.u64());
    const std::uint8_t flags = reader.u8();
    const KafkaFields fields{timestamp, (flags & FIELDS_NULL_VALUE) != 0,
                             (flags & FIELDS_EMPTY_KEY) != 0, reader.bytes(reader.u16()),
                             reader.bytes(reader.u32())};
    return reader.finished() ? std::optional(fields) : std::nullopt;
}

const char* KafkaFields::find_conflict(std::size_t key_bytes, std::size_t value_bytes) const {
    if (has_null_value && value_bytes > 0) return "a null value cannot have bytes";
    if (has_empty_key && key_bytes > 0) return "an empty key cannot have bytes";
    if (!long_key.empty() && (key_bytes != SHORTENED_KEY_BYTES || long_key.size() <= key_bytes))
        return "a long key needs its shortened form as the message's key";
    if (headers.size() > HEADERS_BYTES_MAX) return "the headers take more than 64 KiB";
    if (!headers.empty() && !are_kafka_headers(headers)) return "the headers are malformed";
    if (long_key.size() + headers.size() + value_bytes > RECORD_BYTES_MAX)
        return "the record takes more than 15.75 MiB";
    return nullptr;
}

}  // namespace mortar
