// Kafka messages of any type, for tests of the codec.
#pragma once

#include <deque>
#include <random>

#include "core/kafka/protocol/apis.h"
#include "core/kafka/protocol/fields.h"

namespace mortar::testing {

inline ByteVector encoded(const kafka::Api& api, const kafka::MessageType& type,
                          std::int16_t version, void* message) {
    kafka::FrameParts frame;
    encode_message(type, message, version, api.encoding(version), frame);
    ByteVector bytes;
    for (const kafka::FramePart& part : frame.parts)
        ByteWriter(bytes).bytes(part.owned);
    ByteWriter(bytes).bytes(frame.tail);
    return bytes;
}

// Nothing if the bytes are malformed.
inline std::optional<ByteVector> recoded(const kafka::Api& api, const kafka::MessageType& type,
                                         std::int16_t version, ByteSpan bytes) {
    kafka::Reader in(bytes);
    in.set_encoding(api.encoding(version));
    const std::shared_ptr<void> message = type.create();
    decode_message(type, message.get(), version, in);
    if (in.failed()) return std::nullopt;
    return encoded(api, type, version, message.get());
}

// With seed 0 nothing is null, empty or absent, so every field occurs. With seed 1 all that can be is null.
class RandomMessage final : private kafka::Fields {
  public:
    RandomMessage(const kafka::MessageType& type, std::int16_t version, std::uint64_t seed)
        : Fields(version), seed_(seed), random_(seed), message_(type.create()) {
        type.visit(message_.get(), *this);
    }
    void* get() const { return message_.get(); }

  private:
    bool is_null(bool is_nullable) { return is_nullable && (seed_ == 1 || is_empty()); }
    // Kafka leaves out a tag with a default value.
    bool is_empty() { return seed_ > 1 && tag_depth_ == 0 && random_() % 4 == 0; }
    std::string_view text() {
        if (is_empty()) return "";
        // A long one needs two bytes for its length.
        std::string& made = texts_.emplace_back(random_() % 16 == 0 ? 127 : 3, ' ');
        for (char& letter : made)
            letter = static_cast<char>('a' + random_() % 26);
        return made;
    }

    bool on_boolean(bool) override { return tag_depth_ > 0 || random_() % 2 == 0; }
    std::int64_t on_integer(std::int64_t, std::size_t) override {
        return static_cast<std::int64_t>(random_());
    }
    kafka::Uuid on_uuid(const kafka::Uuid&) override {
        kafka::Uuid id{};
        for (std::byte& each : id)
            each = static_cast<std::byte>(random_());
        return id;
    }
    kafka::NullableString on_string(kafka::NullableString, bool is_nullable) override {
        return is_null(is_nullable) ? kafka::NullableString() : text();
    }
    kafka::NullableBytes on_bytes(kafka::NullableBytes, bool is_nullable) override {
        return is_null(is_nullable) ? kafka::NullableBytes() : as_byte_span(text());
    }
    Count begin_array(Count, bool is_nullable) override {
        if (is_null(is_nullable)) return std::nullopt;
        return is_empty() ? 0 : 1 + random_() % 2;
    }
    bool on_presence(bool) override { return !is_null(true); }
    bool begin_tag(std::uint32_t, bool) override {
        if (is_null(true)) return false;
        ++tag_depth_;
        return true;
    }
    void end_tag() override { --tag_depth_; }

    std::uint64_t seed_;
    std::mt19937_64 random_;
    std::deque<std::string> texts_;  // a request borrows from them
    int tag_depth_ = 0;
    std::shared_ptr<void> message_;
};

}  // namespace mortar::testing
