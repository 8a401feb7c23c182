// Unsigned LEB128 numbers, and the zigzag mapping that keeps small negative ones short.
#pragma once

#include <cstdint>

#include "core/base/bytes.h"

namespace mortar {

inline constexpr std::size_t VARINT_BYTES_MAX = 10;

constexpr std::uint64_t to_zigzag(std::int64_t value) {
    return (static_cast<std::uint64_t>(value) << 1) ^ static_cast<std::uint64_t>(value >> 63);
}
constexpr std::int64_t from_zigzag(std::uint64_t value) {
    return static_cast<std::int64_t>((value >> 1) ^ (0 - (value & 1)));
}

constexpr std::size_t varint_bytes(std::uint64_t value) {
    return static_cast<std::size_t>(70 - std::countl_zero(value | 1)) / 7;
}

// Returns the end of what it wrote.
inline std::byte* store_varint(std::byte* at, std::uint64_t value) {
    for (; value >= 0x80; value >>= 7)
        *at++ = static_cast<std::byte>(value | 0x80);
    *at++ = static_cast<std::byte>(value);
    return at;
}

inline void write_varint(ByteWriter& writer, std::uint64_t value) {
    for (; value >= 0x80; value >>= 7)
        writer.u8(static_cast<std::uint8_t>(value | 0x80));
    writer.u8(static_cast<std::uint8_t>(value));
}

// Fails the reader if the number is longer than VARINT_BYTES_MAX.
inline std::uint64_t read_varint(ByteReader& reader) {
    std::uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        const std::uint8_t byte = reader.u8();
        value |= std::uint64_t{byte & 0x7Fu} << shift;
        if (byte < 0x80) return value;
    }
    (void)reader.bytes(SIZE_MAX);
    return 0;
}

}  // namespace mortar
