#include "core/kafka/protocol/message_codec.h"

#include <utility>

#include "core/kafka/protocol/fields.h"

namespace mortar::kafka {
namespace {

// Declarations set the depth, and input cannot.
constexpr std::size_t STRUCTURE_DEPTH_MAX = 8;

class MessageDecoder final : public Fields {
  public:
    MessageDecoder(std::int16_t version, Reader& in) : Fields(version), in_(in) {}

    const char* last_field() const { return last_field_; }

  private:
    struct Tags {
        bool is_counted = false;
        std::size_t unread_count = 0;
        std::size_t bytes_after = 0;  // the current one
    };

    Reader& field() {
        if (!in_.failed()) last_field_ = name();
        return in_;
    }

    bool on_boolean(bool) override { return field().boolean(); }
    std::int64_t on_integer(std::int64_t, std::size_t bytes) override {
        Reader& in = field();
        if (bytes == 1) return in.i8();
        if (bytes == 2) return in.i16();
        return bytes == 4 ? in.i32() : in.i64();
    }
    bool on_presence(bool) override { return field().i8() >= 0; }
    Uuid on_uuid(const Uuid&) override { return field().uuid(); }
    NullableString on_string(NullableString, bool is_nullable) override {
        return is_nullable ? field().nullable_string() : field().string();
    }
    NullableBytes on_bytes(NullableBytes, bool is_nullable) override {
        return is_nullable ? field().nullable_bytes() : field().bytes();
    }
    Count begin_array(Count, bool is_nullable) override {
        return is_nullable ? field().nullable_count() : field().count();
    }

    void begin_structure() override {
        ++depth_;
        MORTAR_ASSERT(depth_ < STRUCTURE_DEPTH_MAX);
        tags_[depth_] = {};
    }
    void end_structure() override {
        for (Tags& tags = counted_tags(); tags.unread_count > 0; --tags.unread_count)
            in_.skip_tag();
        --depth_;
    }
    bool begin_tag(std::uint32_t tag, bool) override {
        Tags& tags = counted_tags();
        for (; tags.unread_count > 0 && next_tag() < tag; --tags.unread_count)
            in_.skip_tag();
        if (tags.unread_count == 0 || next_tag() != tag) return false;
        --tags.unread_count;
        (void)in_.varint();
        const std::uint64_t bytes = in_.varint();
        if (bytes > in_.remaining()) in_.fail();
        if (in_.failed()) return false;
        tags.bytes_after = in_.remaining() - bytes;
        return true;
    }
    void end_tag() override {
        if (in_.remaining() != tags_[depth_].bytes_after) in_.fail();
    }
    Tags& counted_tags() {
        Tags& tags = tags_[depth_];
        if (!std::exchange(tags.is_counted, true)) tags.unread_count = in_.tag_count();
        return tags;
    }
    std::uint64_t next_tag() const { return Reader(in_).varint(); }

    Reader& in_;
    const char* last_field_ = "the header";
    std::array<Tags, STRUCTURE_DEPTH_MAX> tags_;
    std::size_t depth_ = 0;
};

// It writes into room that the tail gets ahead of need, which is much faster than appending each field.
class MessageEncoder final : public Fields {
  public:
    MessageEncoder(std::int16_t version, Encoding encoding, FrameParts& into)
        : Fields(version),
          into_(into),
          size_(into.tail.size()),
          is_flexible_(encoding == Encoding::FLEXIBLE) {}

    void finish() { into_.tail.resize(size_); }

  private:
    // The number of tags and the size of each come first, so they are inserted once they are known.
    struct Tags {
        std::size_t count = 0;
        std::size_t first_at = 0;
        std::size_t value_at = 0;
    };

    bool on_boolean(bool value) override { return on_integer(value ? 1 : 0, 1) != 0; }
    std::int64_t on_integer(std::int64_t value, std::size_t bytes) override {
        store_be(room_for(sizeof(value)), static_cast<std::uint64_t>(value) << (64 - 8 * bytes));
        size_ += bytes;
        return value;
    }
    bool on_presence(bool is_present) override { return on_integer(is_present ? 1 : -1, 1) > 0; }
    Uuid on_uuid(const Uuid& value) override {
        put_bytes(value);
        return value;
    }
    NullableString on_string(NullableString value, bool is_nullable) override {
        const std::string_view text = value.value_or("").substr(0, INT16_MAX);
        put_length(is_nullable && !value ? -1 : std::ssize(text), sizeof(std::int16_t));
        put_bytes(as_byte_span(text));
        return value;
    }
    NullableBytes on_bytes(NullableBytes value, bool is_nullable) override {
        const ByteSpan bytes = value.value_or(ByteSpan());
        put_length(is_nullable && !value ? -1 : std::ssize(bytes));
        put_bytes(bytes);
        return value;
    }
    Count begin_array(Count count, bool is_nullable) override {
        put_length(is_nullable && !count ? -1 : static_cast<std::int64_t>(count.value_or(0)));
        return count;
    }
    void on_batches(Batches& batches) override {
        std::size_t bytes = 0;
        for (const FramePart& part : batches.parts)
            bytes += part.size();
        put_length(static_cast<std::int64_t>(bytes));
        if (bytes == 0) return;
        into_.batch_bytes += bytes;
        into_.parts.push_back(
            {ByteVector(into_.tail.data(), into_.tail.data() + std::exchange(size_, 0))});
        for (FramePart& part : std::exchange(batches.parts, {}))
            into_.parts.push_back(std::move(part));
    }

    void begin_structure() override {
        ++depth_;
        MORTAR_ASSERT(depth_ < STRUCTURE_DEPTH_MAX);
        tags_[depth_] = {};
    }
    void end_structure() override {
        const Tags& tags = tags_[depth_--];
        if (is_flexible_)
            tags.count == 0 ? put_varint(0) : insert_varint(tags.first_at, tags.count);
    }
    bool begin_tag(std::uint32_t tag, bool is_present) override {
        MORTAR_ASSERT(is_flexible_);
        if (!is_present) return false;
        Tags& tags = tags_[depth_];
        if (tags.count++ == 0) tags.first_at = size_;
        put_varint(tag);
        tags.value_at = size_;
        return true;
    }
    void end_tag() override {
        const std::size_t at = tags_[depth_].value_at;
        insert_varint(at, size_ - at);
    }

    void put_length(std::int64_t length, std::size_t fixed_bytes = sizeof(std::int32_t)) {
        if (is_flexible_) return put_varint(static_cast<std::uint64_t>(length + 1));
        on_integer(length, fixed_bytes);
    }
    void put_bytes(ByteSpan bytes) {
        std::ranges::copy(bytes, room_for(bytes.size()));
        size_ += bytes.size();
    }
    void put_varint(std::uint64_t value) {
        std::byte* at = room_for(VARINT_BYTES_MAX);
        size_ += static_cast<std::size_t>(store_varint(at, value) - at);
    }
    void insert_varint(std::size_t at, std::size_t value) {
        const std::size_t end = size_;
        MORTAR_ASSERT(at <= end);
        put_varint(value);
        std::byte* tail = into_.tail.data();
        std::rotate(tail + at, tail + end, tail + size_);
    }
    std::byte* room_for(std::size_t bytes) {
        constexpr std::size_t SPARE_BYTES = 96;
        if (size_ + bytes > into_.tail.size()) [[unlikely]]
            into_.tail.resize(size_ + bytes + SPARE_BYTES);
        return into_.tail.data() + size_;
    }

    FrameParts& into_;
    std::size_t size_;  // of what is written in the tail
    bool is_flexible_;
    std::array<Tags, STRUCTURE_DEPTH_MAX> tags_;
    std::size_t depth_ = 0;
};

}  // namespace

std::size_t FrameParts::size() const {
    std::size_t bytes = tail.size();
    for (const FramePart& part : parts)
        bytes += part.size();
    return bytes;
}

std::string_view decode_message(const MessageType& type, void* message, std::int16_t version,
                                Reader& in) {
    MessageDecoder decoder(version, in);
    type.visit(message, decoder);
    return in.failed() ? decoder.last_field() : "";
}

void encode_message(const MessageType& type, void* message, std::int16_t version, Encoding encoding,
                    FrameParts& into) {
    MessageEncoder encoder(version, encoding, into);
    type.visit(message, encoder);
    encoder.finish();
}

}  // namespace mortar::kafka
