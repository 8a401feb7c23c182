#include "core/batch/extensions.h"

#include <array>

namespace mortar {
namespace {

void append_time(ByteVector& extensions, Extension type, std::uint64_t unix_ms) {
    std::array<std::byte, sizeof unix_ms> bytes{};
    store_be(bytes.data(), unix_ms);
    append_extension(extensions, type, bytes);
}

std::uint64_t time_or_own(const Record& record, Extension type) {
    const std::optional<ByteSpan> bytes = find_extension(record, type);
    if (!bytes || bytes->size() != sizeof(std::uint64_t)) return record.timestamp_unix_ms;
    return load_be<std::uint64_t>(bytes->data());
}

}  // namespace

void append_extension(ByteVector& extensions, Extension type, ByteSpan bytes) {
    const std::size_t at = extensions.size();
    extensions.resize(at + 1 + sizeof(std::uint32_t));
    extensions[at] = static_cast<std::byte>(type);
    store_be(&extensions[at + 1], static_cast<std::uint32_t>(bytes.size()));
    ByteWriter(extensions).bytes(bytes);
}

std::optional<ByteSpan> find_extension(const Record& record, Extension type) {
    ByteReader reader(record.extensions);
    while (reader.remaining() > 0) {
        const Extension found{reader.u8()};
        const ByteSpan bytes = reader.bytes(reader.u32());
        if (found == type && !reader.failed()) return bytes;
    }
    return std::nullopt;
}

ByteVector encode_extensions(const wire::Properties& properties) {
    ByteVector bytes;
    if (!properties.headers.empty())
        append_extension(bytes, Extension::HEADERS, properties.headers);
    if (properties.timestamp_unix_ms != 0) append_first_time(bytes, properties.timestamp_unix_ms);
    return bytes;
}

wire::Properties properties_of(const Record& record) {
    return {time_or_own(record, Extension::FIRST_TIMESTAMP),
            find_extension(record, Extension::HEADERS).value_or(ByteSpan())};
}

void append_first_time(ByteVector& extensions, std::uint64_t unix_ms) {
    append_time(extensions, Extension::FIRST_TIMESTAMP, unix_ms);
}

bool is_imported(const Record& record) {
    return find_extension(record, Extension::IMPORTED).has_value();
}

void append_latest_time(ByteVector& extensions, std::uint64_t unix_ms) {
    append_time(extensions, Extension::LATEST_TIME, unix_ms);
}

std::uint64_t latest_time_of(const Record& record) {
    return time_or_own(record, Extension::LATEST_TIME);
}

}  // namespace mortar
