// kafka_coder: the primitive types of Kafka's protocol, in its non-flexible encoding. It shares no code with core/kafka.
// Shape:  a message lists its fields once, in `void code(Coder&)`, which both writes and reads them.
// Errors: a read past the end, or an invalid length, yields empty values and makes finished() false.
#pragma once

#include <concepts>
#include <optional>
#include <string>
#include <vector>

#include "core/base/bytes.h"

namespace mortar::sim::kafka_wire {

using NullableString = std::optional<std::string>;

class Coder {
  public:
    static Coder writing(ByteVector& into, int version) { return {&into, {}, version}; }
    static Coder reading(ByteSpan bytes, int version) { return {nullptr, bytes, version}; }

    int version() const { return version_; }
    bool finished() const { return !is_invalid_ && reader_.finished(); }

    template <class... Fields>
    void operator()(Fields&... fields) {
        (field(fields), ...);
    }
    // Fields that older versions lack.
    template <class... Fields>
    void since(int version, Fields&... fields) {
        if (version_ >= version) (field(fields), ...);
    }
    // A field that nobody here uses: it is written with this value, and skipped when read.
    template <class Field>
    void unused(int since_version, Field value = {}) {
        since(since_version, value);
    }

  private:
    Coder(ByteVector* into, ByteSpan bytes, int version)
        : into_(into), reader_(bytes), version_(version) {}

    template <std::signed_integral Number>
    void field(Number& number) {
        number = static_cast<Number>(integer(static_cast<std::uint64_t>(number), sizeof(Number)));
    }
    void field(std::string& text);
    void field(NullableString& text);
    // Null is read as empty.
    void field(ByteVector& bytes);
    template <class Item>
    void field(std::vector<Item>& items) {
        items.resize(length(items.size(), sizeof(std::int32_t)).value_or(0));
        for (Item& item : items)
            field(item);
    }
    template <class Message>
    requires requires(Message message, Coder coder) { message.code(coder); }
    void field(Message& message) { message.code(*this); }

    // These write their argument and return it, or ignore it and return what they read.
    std::uint64_t integer(std::uint64_t value, std::size_t size_bytes);
    std::optional<std::size_t> length(std::optional<std::size_t> value, std::size_t size_bytes);
    void raw(MutableByteSpan bytes);

    ByteVector* into_;  // null when reading
    ByteReader reader_;
    int version_;
    bool is_invalid_ = false;
};

// Nothing unless the bytes are exactly one message.
template <class Message>
std::optional<Message> decode(ByteSpan bytes, int version) {
    Message message;
    Coder coder = Coder::reading(bytes, version);
    coder(message);
    if (!coder.finished()) return std::nullopt;
    return message;
}

template <class Message>
ByteVector encode(Message message, int version) {
    ByteVector bytes;
    Coder::writing(bytes, version)(message);
    return bytes;
}

}  // namespace mortar::sim::kafka_wire
