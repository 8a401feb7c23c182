// The Kafka protocol's fixed-width encoding. A Reader that meets invalid bytes stays failed and yields zeros, so a decoder checks once.
// What it returns borrows from its bytes.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/kafka/protocol.h"

namespace mortar::kafka {

// In all arrays of one request together. It bounds the memory of the decoded request and of its response.
inline constexpr std::size_t REQUEST_ELEMENT_COUNT_MAX = 100'000;

using NullableString = std::optional<std::string_view>;
using NullableBytes = std::optional<ByteSpan>;

class Reader {
  public:
    explicit Reader(ByteSpan bytes) : bytes_(bytes) {}

    bool boolean() { return bytes_.u8() != 0; }
    std::int8_t i8() { return static_cast<std::int8_t>(bytes_.u8()); }
    std::int16_t i16() { return static_cast<std::int16_t>(bytes_.u16()); }
    std::int32_t i32() { return static_cast<std::int32_t>(bytes_.u32()); }
    std::int64_t i64() { return static_cast<std::int64_t>(bytes_.u64()); }
    NullableString nullable_string() {
        const NullableBytes bytes = sized(i16());
        return bytes ? NullableString(as_string_view(*bytes)) : std::nullopt;
    }
    std::string_view string() { return required(nullable_string()); }
    NullableBytes nullable_bytes() { return sized(i32()); }
    ByteSpan bytes() { return required(nullable_bytes()); }

    template <class ReadOne>
    auto nullable_array(const ReadOne& read_one) {
        std::optional<std::vector<decltype(read_one())>> items;
        const std::int32_t count = i32();
        if (count < 0) return items;
        items.emplace();
        element_count_ += static_cast<std::size_t>(count);
        if (has_too_many_elements()) fail();
        for (std::int32_t i = 0; i < count && !failed(); ++i)
            items->push_back(read_one());
        return items;
    }
    template <class ReadOne>
    auto array(const ReadOne& read_one) {
        return required(nullable_array(read_one));
    }
    std::vector<std::string_view> strings() {
        return array([this] { return string(); });
    }
    std::vector<std::int32_t> numbers() {
        return array([this] { return i32(); });
    }

    bool failed() const { return bytes_.failed(); }
    std::size_t element_count() const { return element_count_; }
    bool has_too_many_elements() const { return element_count_ > REQUEST_ELEMENT_COUNT_MAX; }

  private:
    void fail() { (void)bytes_.bytes(SIZE_MAX); }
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
};

class Writer {
  public:
    explicit Writer(ByteVector& into) : bytes_(into) {}

    void boolean(bool value) { bytes_.u8(value ? 1 : 0); }
    void i8(std::int8_t value) { bytes_.u8(static_cast<std::uint8_t>(value)); }
    void i16(std::int16_t value) { bytes_.u16(static_cast<std::uint16_t>(value)); }
    void i32(std::int32_t value) { bytes_.u32(static_cast<std::uint32_t>(value)); }
    void i64(std::int64_t value) { bytes_.u64(static_cast<std::uint64_t>(value)); }
    void code(Code value) { i16(static_cast<std::int16_t>(value)); }
    // Of an array.
    void count(std::size_t value) { bytes_.u32(static_cast<std::uint32_t>(value)); }
    void string(std::string_view text) {
        text = text.substr(0, INT16_MAX);
        i16(static_cast<std::int16_t>(text.size()));
        bytes_.bytes(as_byte_span(text));
    }
    void nullable_string(const NullableString& text) { text ? string(*text) : i16(-1); }
    void bytes(ByteSpan view) {
        count(view.size());
        bytes_.bytes(view);
    }
    void message(const Status& status) {
        status.message.empty() ? i16(-1) : string(status.message);
    }
    // Requests are never throttled.
    void throttle_time() { i32(0); }
    std::size_t size() const { return bytes_.size(); }

  private:
    ByteWriter bytes_;
};

}  // namespace mortar::kafka
