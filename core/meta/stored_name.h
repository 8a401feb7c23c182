// A name in a mutation or a snapshot: u16 length, then the bytes.
#pragma once

#include <string>

#include "core/base/assert.h"
#include "core/base/bytes.h"

namespace mortar {

inline void put_name(ByteWriter& writer, std::string_view name) {
    MORTAR_ASSERT(name.size() <= UINT16_MAX);
    writer.u16(static_cast<std::uint16_t>(name.size()));
    writer.bytes(as_byte_span(name));
}
inline std::string take_name(ByteReader& reader) {
    const std::uint16_t size = reader.u16();
    return std::string(as_string_view(reader.bytes(size)));
}
// Leaves the reader failed unless the byte is 0 or 1.
inline bool take_flag(ByteReader& reader) {
    const std::uint8_t value = reader.u8();
    if (value > 1) (void)reader.bytes(reader.remaining() + 1);
    return value == 1;
}

}  // namespace mortar
