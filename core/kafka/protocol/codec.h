// The Kafka protocol's encodings. A Reader that meets invalid bytes stays failed and yields zeros, so a decoder checks once.
// What it returns borrows from its bytes.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/varint.h"
#include "core/kafka/protocol/error_codes.h"

namespace mortar::kafka {

// In all arrays and tagged fields of one request. It bounds the memory of the decoded request and of its response.
inline constexpr std::size_t REQUEST_ELEMENT_COUNT_MAX = 100'000;

using NullableString = std::optional<std::string_view>;
using NullableBytes = std::optional<ByteSpan>;
using Uuid = std::array<std::byte, 16>;

// In the flexible encoding a length is a varint, plus one so that 0 means null, and each structure ends with tagged fields.
enum class Encoding : std::uint8_t { FIXED, FLEXIBLE };

class Reader {
  public:
    explicit Reader(ByteSpan bytes) : bytes_(bytes) {}
    void set_encoding(Encoding encoding) { is_flexible_ = encoding == Encoding::FLEXIBLE; }

    bool boolean() { return bytes_.u8() != 0; }
    std::int8_t i8() { return static_cast<std::int8_t>(bytes_.u8()); }
    std::int16_t i16() { return static_cast<std::int16_t>(bytes_.u16()); }
    std::int32_t i32() { return static_cast<std::int32_t>(bytes_.u32()); }
    std::int64_t i64() { return static_cast<std::int64_t>(bytes_.u64()); }
    NullableString nullable_string() {
        const NullableBytes bytes = sized(is_flexible_ ? compact_length(INT16_MAX) : i16());
        return bytes ? NullableString(as_string_view(*bytes)) : std::nullopt;
    }
    std::string_view string() { return required(nullable_string()); }
    NullableBytes nullable_bytes() { return sized(length()); }
    ByteSpan bytes() { return required(nullable_bytes()); }
    Uuid uuid() {
        Uuid id{};
        std::ranges::copy(bytes_.bytes(id.size()), id.begin());
        return id;
    }
    std::uint64_t varint() { return read_varint(bytes_); }

    std::size_t tag_count() {
        return is_flexible_ ? add_elements(std::min<std::uint64_t>(varint(), INT32_MAX)) : 0;
    }
    void skip_tag() {
        (void)varint();
        (void)bytes_.bytes(varint());
    }
    void skip_tags() {
        for (std::size_t left = tag_count(); left > 0; --left)
            skip_tag();
    }

    // Of an array. It is at most the number of bytes that remain.
    std::optional<std::size_t> nullable_count() {
        const std::int32_t stored = length();
        if (stored < 0) return std::nullopt;
        return add_elements(static_cast<std::size_t>(stored));
    }
    std::size_t count() { return required(nullable_count()); }
    template <class ReadOne>
    auto array(const ReadOne& read_one) {
        std::vector<decltype(read_one())> items;
        for (std::size_t left = count(); left > 0 && !failed(); --left)
            items.push_back(read_one());
        return items;
    }
    std::vector<std::string_view> strings() {
        return array([this] { return string(); });
    }
    std::vector<std::int32_t> numbers() {
        return array([this] { return i32(); });
    }

    std::size_t remaining() const { return bytes_.remaining(); }
    void fail() { (void)bytes_.bytes(SIZE_MAX); }
    bool failed() const { return bytes_.failed(); }
    std::size_t element_count() const { return element_count_; }
    bool has_too_many_elements() const { return element_count_ > REQUEST_ELEMENT_COUNT_MAX; }

  private:
    std::size_t add_elements(std::size_t added) {
        element_count_ += added;
        if (has_too_many_elements() || added > remaining()) fail();
        return failed() ? 0 : added;
    }
    std::int32_t length() { return is_flexible_ ? compact_length(INT32_MAX) : i32(); }
    std::int32_t compact_length(std::uint64_t length_max) {
        const std::uint64_t stored = read_varint(bytes_);
        if (stored > length_max + 1) fail();
        return failed() ? 0 : static_cast<std::int32_t>(stored - 1);
    }
    NullableBytes sized(std::int32_t size) {
        if (size < 0) return std::nullopt;
        return bytes_.bytes(static_cast<std::size_t>(size));
    }
    template <class T>
    T required(std::optional<T> value) {
        if (value) return std::move(*value);
        fail();
        return T();
    }

    ByteReader bytes_;
    std::size_t element_count_ = 0;
    bool is_flexible_ = false;
};

class Writer {
  public:
    explicit Writer(ByteVector& into, Encoding encoding = Encoding::FIXED)
        : bytes_(into), encoding_(encoding) {}

    void boolean(bool value) { bytes_.u8(value ? 1 : 0); }
    void i8(std::int8_t value) { bytes_.u8(static_cast<std::uint8_t>(value)); }
    void i16(std::int16_t value) { bytes_.u16(static_cast<std::uint16_t>(value)); }
    void i32(std::int32_t value) { bytes_.u32(static_cast<std::uint32_t>(value)); }
    void i64(std::int64_t value) { bytes_.u64(static_cast<std::uint64_t>(value)); }
    void code(Code value) { i16(static_cast<std::int16_t>(value)); }
    // Of an array.
    void count(std::size_t value) {
        is_flexible() ? varint(value + 1) : bytes_.u32(static_cast<std::uint32_t>(value));
    }
    void null_count() { is_flexible() ? varint(0) : i32(-1); }
    void string(std::string_view text) {
        text = text.substr(0, INT16_MAX);
        is_flexible() ? count(text.size()) : i16(static_cast<std::int16_t>(text.size()));
        bytes_.bytes(as_byte_span(text));
    }
    void nullable_string(const NullableString& text) { text ? string(*text) : null_string(); }
    void bytes(ByteSpan view) {
        count(view.size());
        bytes_.bytes(view);
    }
    void uuid(const Uuid& id) { bytes_.bytes(id); }
    // Ends a structure.
    void no_tags() {
        if (is_flexible()) varint(0);
    }
    void varint(std::uint64_t value) {
        std::array<std::byte, VARINT_BYTES_MAX> stored{};
        bytes_.bytes(ByteSpan(stored.data(), store_varint(stored.data(), value)));
    }
    std::size_t size() const { return bytes_.size(); }
    Encoding encoding() const { return encoding_; }

  private:
    bool is_flexible() const { return encoding_ == Encoding::FLEXIBLE; }
    void null_string() { is_flexible() ? varint(0) : i16(-1); }

    ByteWriter bytes_;
    Encoding encoding_;
};

}  // namespace mortar::kafka
