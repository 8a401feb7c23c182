#include "sim/base/kafka_coder.h"

#include <algorithm>

#include "sim/image/image_reader.h"

namespace mortar::sim::kafka_wire {

void TopicIds::learn(const std::string& name, Uuid id) {
    constexpr Uuid NO_ID = {};
    if (id == NO_ID) return;
    ids_[name] = id;
    names_[id] = name;
}

Uuid TopicIds::id_of(const std::string& name) const {
    const auto found = ids_.find(name);
    return found == ids_.end() ? Uuid() : found->second;
}

std::string TopicIds::name_of(Uuid id) const {
    const auto found = names_.find(id);
    return found == names_.end() ? "" : found->second;
}

void Coder::topic(std::string& name) {
    if (encoding_.topic_ids == nullptr) return field(name);
    Uuid id = encoding_.topic_ids->id_of(name);
    field(id);
    name = encoding_.topic_ids->name_of(id);
}

void Coder::empty_as_null(std::string& text) {
    NullableString nullable = text.empty() ? NullableString() : text;
    field(nullable);
    text = nullable.value_or("");
}

void Coder::tags() {
    if (text_ != nullptr) *text_ += ';';
    if (!encoding_.is_flexible) return;
    for (std::uint32_t left = varint(0); left > 0 && !reader_.failed(); --left) {
        (void)varint(0);  // the tag
        (void)reader_.bytes(varint(0));
    }
}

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

std::int64_t Coder::integer(std::int64_t value, std::size_t size_bytes) {
    if (text_ != nullptr) {
        print(std::to_string(value));
        return value;
    }
    std::uint64_t read = 0;
    for (std::size_t left = size_bytes; left > 0; --left) {
        if (into_ != nullptr) into_->push_back(static_cast<std::byte>(value >> (8 * (left - 1))));
        if (into_ == nullptr) read = read << 8 | reader_.u8();
    }
    const std::size_t unused_bits = 64 - 8 * size_bytes;
    return into_ != nullptr ? value : static_cast<std::int64_t>(read << unused_bits) >> unused_bits;
}

std::uint32_t Coder::varint(std::uint32_t value) {
    if (into_ != nullptr) {
        std::uint32_t rest = value;
        for (; rest > 0x7f; rest >>= 7)
            into_->push_back(static_cast<std::byte>(rest | 0x80));
        into_->push_back(static_cast<std::byte>(rest));
        return value;
    }
    std::uint32_t read = 0;
    for (int shift = 0; shift < 32; shift += 7) {
        const std::uint32_t byte = reader_.u8();
        read |= (byte & 0x7f) << shift;
        if (byte < 0x80) return read;
    }
    is_invalid_ = true;
    return 0;
}

std::optional<std::size_t> Coder::length(std::optional<std::size_t> value, std::size_t size_bytes) {
    if (!value) print("null");
    if (text_ != nullptr) return value;
    const std::int64_t given = value ? static_cast<std::int64_t>(*value) : -1;
    const std::int64_t coded = encoding_.is_flexible
                                   ? std::int64_t{varint(static_cast<std::uint32_t>(given + 1))} - 1
                                   : integer(given, size_bytes);
    if (coded == -1) return std::nullopt;
    if (into_ != nullptr || static_cast<std::size_t>(coded) <= reader_.remaining())
        return static_cast<std::size_t>(coded);
    is_invalid_ = true;
    return std::nullopt;
}

void Coder::raw(MutableByteSpan bytes) {
    constexpr std::size_t PRINTED_BYTES_MAX = 80;
    if (into_ != nullptr) return ByteWriter(*into_).bytes(bytes);
    if (text_ == nullptr) {
        std::ranges::copy(reader_.bytes(bytes.size()), bytes.begin());
        return;
    }
    const std::string_view whole = as_string_view(bytes);
    std::string shown(whole.substr(0, PRINTED_BYTES_MAX));
    std::erase_if(shown, [](char each) { return each < ' ' || each > '~'; });
    // Different bytes must print differently.
    if (shown != whole)
        shown += '#' + std::to_string(payload_digest(nullptr, 0, bytes.data(), bytes.size()) >> 32);
    print('"' + shown + '"');
}

void Coder::print(std::string_view word) {
    if (text_ == nullptr) return;
    if (word == "]" && text_->ends_with(';')) text_->pop_back();
    if (word != "]" && !text_->empty() && !text_->ends_with('[')) *text_ += ' ';
    *text_ += word;
}

}  // namespace mortar::sim::kafka_wire
