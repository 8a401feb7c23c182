// SnappyBlock decodes one raw Snappy block in steps. Most clients send a batch as a single block, which the library can only decode
// in one call, however long that holds the event loop.
#pragma once

#include <optional>

#include "core/base/bytes.h"

namespace mortar::kafka {

class SnappyBlock {
  public:
    // Both are borrowed. The output has the size with which the block begins.
    SnappyBlock(ByteSpan block, MutableByteSpan output);

    // The next part of the output: at least `bytes`, or all the rest. Nothing if the block is malformed.
    std::optional<ByteSpan> decode(std::size_t bytes);
    bool is_finished() const { return size_ == output_.size(); }

  private:
    bool decode_element();
    bool add_literal(std::size_t length);
    bool add_copy(std::size_t length, std::size_t distance);

    ByteReader input_;
    MutableByteSpan output_;
    std::size_t size_ = 0;
};

// Snappy, LZ4 and Zstandard store numbers this way.
inline std::size_t read_little_endian(ByteReader& reader, std::size_t bytes) {
    std::size_t value = 0;
    for (std::size_t i = 0; i < bytes; ++i)
        value |= std::size_t{reader.u8()} << (8 * i);
    return value;
}

}  // namespace mortar::kafka
