#include "sim/base/kafka_coder.h"

#include <algorithm>

namespace mortar::sim::kafka_wire {

void Coder::field(std::string& text) {
    const std::optional<std::size_t> size = length(text.size(), sizeof(std::int16_t));
    is_invalid_ = is_invalid_ || !size;
    text.resize(size.value_or(0));
    raw(std::as_writable_bytes(std::span(text)));
}

void Coder::field(NullableString& text) {
    const std::optional<std::size_t> size =
        length(text ? std::optional(text->size()) : std::nullopt, sizeof(std::int16_t));
    if (!size) return text.reset();
    if (!text) text.emplace();
    text->resize(*size);
    raw(std::as_writable_bytes(std::span(*text)));
}

void Coder::field(ByteVector& bytes) {
    bytes.resize(length(bytes.size(), sizeof(std::int32_t)).value_or(0));
    raw(bytes);
}

std::uint64_t Coder::integer(std::uint64_t value, std::size_t size_bytes) {
    std::uint64_t read = 0;
    for (std::size_t left = size_bytes; left > 0; --left) {
        if (into_ != nullptr) into_->push_back(static_cast<std::byte>(value >> (8 * (left - 1))));
        if (into_ == nullptr) read = read << 8 | reader_.u8();
    }
    return into_ != nullptr ? value : read;
}

std::optional<std::size_t> Coder::length(std::optional<std::size_t> value, std::size_t size_bytes) {
    const std::uint64_t null = (std::uint64_t{1} << (8 * size_bytes)) - 1;
    const std::uint64_t coded = integer(value.value_or(null), size_bytes);
    if (coded == null) return std::nullopt;
    if (into_ != nullptr || (coded <= null / 2 && coded <= reader_.remaining())) return coded;
    is_invalid_ = true;
    return std::nullopt;
}

void Coder::raw(MutableByteSpan bytes) {
    if (into_ != nullptr) return ByteWriter(*into_).bytes(bytes);
    std::ranges::copy(reader_.bytes(bytes.size()), bytes.begin());
}

}  // namespace mortar::sim::kafka_wire
