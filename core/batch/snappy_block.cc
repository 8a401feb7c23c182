#include "core/batch/snappy_block.h"

#include <algorithm>

#include "core/base/varint.h"

namespace mortar::kafka {

SnappyBlock::SnappyBlock(ByteSpan block, MutableByteSpan output) : input_(block), output_(output) {
    (void)read_varint(input_);
}

std::optional<ByteSpan> SnappyBlock::decode(std::size_t bytes) {
    const std::size_t from = size_;
    while (size_ - from < bytes && !is_finished()) {
        if (!decode_element() || input_.failed()) return std::nullopt;
    }
    if (is_finished() && !input_.finished()) return std::nullopt;
    return output_.subspan(from, size_ - from);
}

// The low two bits of a tag tell a literal from a copy whose distance takes one, two or four further bytes.
bool SnappyBlock::decode_element() {
    constexpr std::size_t SHORT_LITERAL_MAX = 59;
    const std::size_t tag = input_.u8();
    const std::size_t high = tag >> 2;
    switch (tag & 3) {
        case 0:
            return add_literal(1 + (high <= SHORT_LITERAL_MAX
                                        ? high
                                        : read_little_endian(input_, high - SHORT_LITERAL_MAX)));
        case 1:
            return add_copy(4 + (high & 7), (high >> 3 << 8) | input_.u8());
        case 2:
            return add_copy(1 + high, read_little_endian(input_, 2));
        default:
            return add_copy(1 + high, read_little_endian(input_, 4));
    }
}

bool SnappyBlock::add_literal(std::size_t length) {
    if (length > output_.size() - size_) return false;
    std::ranges::copy(input_.bytes(length), &output_[size_]);
    size_ += length;
    return true;
}

// A copy that overlaps its source repeats it, so each round has twice as much to copy from.
bool SnappyBlock::add_copy(std::size_t length, std::size_t distance) {
    if (length > output_.size() - size_ || distance == 0 || distance > size_) return false;
    const std::size_t source = size_ - distance;
    for (const std::size_t end = size_ + length; size_ < end;) {
        const std::size_t bytes = std::min(end - size_, size_ - source);
        std::memcpy(&output_[size_], &output_[source], bytes);
        size_ += bytes;
    }
    return true;
}

}  // namespace mortar::kafka
