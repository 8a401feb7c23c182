#include "core/partition/extensions.h"

namespace mortar {
namespace {

constexpr std::uint8_t EXTENSION_HEADERS = 1;
constexpr std::uint8_t EXTENSION_FIRST_TIMESTAMP = 2;
constexpr std::uint8_t EXTENSION_LATEST_TIME = 3;

}  // namespace

ByteVector encode_extensions(const wire::Properties& properties) {
    ByteVector bytes;
    ByteWriter writer(bytes);
    if (!properties.headers.empty()) {
        writer.u8(EXTENSION_HEADERS);
        writer.u32(static_cast<std::uint32_t>(properties.headers.size()));
        writer.bytes(properties.headers);
    }
    if (properties.timestamp_unix_ms != 0) {
        writer.u8(EXTENSION_FIRST_TIMESTAMP);
        writer.u32(sizeof(std::uint64_t));
        writer.u64(properties.timestamp_unix_ms);
    }
    return bytes;
}

wire::Properties properties_of(const Record& record) {
    wire::Properties properties{record.timestamp_unix_ms};
    ByteReader reader(record.extensions);
    while (reader.remaining() > 0) {
        const std::uint8_t type = reader.u8();
        const ByteSpan bytes = reader.bytes(reader.u32());
        if (reader.failed()) break;
        if (type == EXTENSION_HEADERS) properties.headers = bytes;
        if (type == EXTENSION_FIRST_TIMESTAMP && bytes.size() == sizeof(std::uint64_t))
            properties.timestamp_unix_ms = load_be<std::uint64_t>(bytes.data());
    }
    return properties;
}

void append_latest_time(ByteVector& extensions, std::uint64_t unix_ms) {
    ByteWriter writer(extensions);
    writer.u8(EXTENSION_LATEST_TIME);
    writer.u32(sizeof(std::uint64_t));
    writer.u64(unix_ms);
}

std::uint64_t latest_time_of(const Record& record) {
    ByteReader reader(record.extensions);
    while (reader.remaining() > 0 && !reader.failed()) {
        const std::uint8_t type = reader.u8();
        const ByteSpan bytes = reader.bytes(reader.u32());
        if (type == EXTENSION_LATEST_TIME && bytes.size() == sizeof(std::uint64_t))
            return load_be<std::uint64_t>(bytes.data());
    }
    return record.timestamp_unix_ms;
}

}  // namespace mortar
