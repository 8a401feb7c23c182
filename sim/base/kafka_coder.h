// kafka_coder: the primitive types of Kafka's protocol, in both of its encodings. It shares no code with core/kafka.
// Shape:  a message lists its fields once, in `void code(Coder&)`, which writes, reads and prints them. Tagged fields are skipped.
// Errors: a read past the end, or an invalid length, yields empty values and makes finished() false.
#pragma once

#include <concepts>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/bytes.h"

namespace mortar::sim::kafka_wire {

using NullableString = std::optional<std::string>;

struct Uuid {
    std::int64_t high = 0;
    std::int64_t low = 0;
    auto operator<=>(const Uuid&) const = default;
};

// The topic ids that a client has been told. Messages hold names in every version, and the coder translates.
class TopicIds {
  public:
    // Ignores the zero id.
    void learn(const std::string& name, Uuid id);
    // Zero and empty if unknown.
    Uuid id_of(const std::string& name) const;
    std::string name_of(Uuid id) const;
    bool empty() const { return ids_.empty(); }

  private:
    std::map<std::string, Uuid> ids_;
    std::map<Uuid, std::string> names_;
};

struct Encoding {
    int version = 0;
    bool is_flexible = false;
    const TopicIds* topic_ids = nullptr;  // null in versions that name topics
};

class Coder {
  public:
    static Coder writing(ByteVector& into, Encoding encoding) {
        return {&into, nullptr, {}, encoding};
    }
    static Coder reading(ByteSpan bytes, Encoding encoding) {
        return {nullptr, nullptr, bytes, encoding};
    }
    static Coder printing(std::string& text, int version) {
        return {nullptr, &text, {}, {version}};
    }

    int version() const { return encoding_.version; }
    bool finished() const { return !is_invalid_ && reader_.finished(); }

    template <class... Fields>
    void operator()(Fields&... fields) {
        (field(fields), ...);
    }
    // Fields that older versions lack.
    template <class... Fields>
    void since(int first, Fields&... fields) {
        if (version() >= first) (field(fields), ...);
    }
    // A field that nobody here uses: it is written with this value, and skipped when read or printed.
    template <class Field>
    void unused(int since_version, Field value = {}) {
        if (text_ == nullptr) since(since_version, value);
    }
    // Its name, or its id.
    void topic(std::string& name);
    void empty_as_null(std::string& text);
    // The end of a header, a message or a structure in an array.
    void tags();
    // An array of which older versions have only one element, without the array around it.
    template <class Item>
    void batch(int since_version, std::vector<Item>& items) {
        if (version() >= since_version) return field(items);
        items.resize(1);
        field(items.front());
    }

  private:
    Coder(ByteVector* into, std::string* text, ByteSpan bytes, Encoding encoding)
        : into_(into), text_(text), reader_(bytes), encoding_(encoding) {}

    template <std::signed_integral Number>
    void field(Number& number) {
        number = static_cast<Number>(integer(number, sizeof(Number)));
    }
    void field(bool& flag) { flag = integer(flag ? 1 : 0, 1) != 0; }
    void field(Uuid& id) { (*this)(id.high, id.low); }
    void field(std::string& text);
    void field(NullableString& text);
    // Null is read as empty.
    void field(ByteVector& bytes);
    template <class Item>
    void field(std::vector<Item>& items) {
        elements(items, length(items.size(), sizeof(std::int32_t)).value_or(0));
    }
    template <class Item>
    void field(std::optional<std::vector<Item>>& items) {
        const auto count =
            length(items ? std::optional(items->size()) : std::nullopt, sizeof(std::int32_t));
        if (!count) return items.reset();
        elements(items ? *items : items.emplace(), *count);
    }
    template <class Message>
    requires requires(Message message, Coder coder) { message.code(coder); }
    void field(Message& message) { message.code(*this); }
    template <class Item>
    void elements(std::vector<Item>& items, std::size_t count) {
        items.resize(count);
        print("[");
        for (Item& item : items) {
            field(item);
            if constexpr (!std::integral<Item> && !std::same_as<Item, std::string>) tags();
        }
        print("]");
    }

    // These write or print their argument and return it, or ignore it and return what they read.
    std::int64_t integer(std::int64_t value, std::size_t size_bytes);
    std::uint32_t varint(std::uint32_t value);
    std::optional<std::size_t> length(std::optional<std::size_t> value, std::size_t size_bytes);
    void raw(MutableByteSpan bytes);
    void print(std::string_view word);

    ByteVector* into_;   // null unless writing
    std::string* text_;  // null unless printing
    ByteReader reader_;
    Encoding encoding_;
    bool is_invalid_ = false;
};

// The bytes of a request or response begin with the tagged fields of its header. The response to ApiVersions has none.
template <class Message>
void code_message(Coder& coder, Message& message) {
    if constexpr (!requires { Message::HAS_PLAIN_HEADER; }) coder.tags();
    coder(message);
    coder.tags();
}

// Nothing unless the bytes are exactly one message.
template <class Message>
std::optional<Message> decode(ByteSpan bytes, Encoding encoding = {}) {
    Message message;
    Coder coder = Coder::reading(bytes, encoding);
    code_message(coder, message);
    if (!coder.finished()) return std::nullopt;
    return message;
}

template <class Message>
ByteVector encode(Message message, Encoding encoding = {}) {
    ByteVector bytes;
    Coder coder = Coder::writing(bytes, encoding);
    code_message(coder, message);
    return bytes;
}

// The fields that this version has, in the order of the wire.
template <class Message>
std::string to_text(Message message, int version) {
    std::string text;
    Coder::printing(text, version)(message);
    return text;
}

}  // namespace mortar::sim::kafka_wire
