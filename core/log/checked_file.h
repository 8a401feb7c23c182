// The frame of a small file: 4 bytes of magic, u32 checksum of the rest, u8 version, then the body.
// The checksum covers the version, so corruption is never taken for a newer format.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/bytes.h"
#include "core/base/result.h"

namespace mortar {

inline constexpr std::size_t CHECKED_FILE_HEAD_BYTES = 9;

struct FileKind {
    std::string_view magic;
    std::uint8_t version = 1;
};

ByteVector encode_checked_file(FileKind kind, ByteSpan body);
// The same in two steps, for a body that is too large to copy: the caller appends it in between.
void begin_checked_file(FileKind kind, ByteVector& file);
void finish_checked_file(ByteVector& file);
// Returns the body. CHECKSUM_MISMATCH or UNSUPPORTED_FORMAT, both with the path.
Result<ByteSpan> decode_checked_file(FileKind kind, ByteSpan file, const std::string& path);

}  // namespace mortar
