// FieldReader and FrameWriter: what the codecs of this directory read payloads and write frames with.
#pragma once

#include <algorithm>
#include <cstring>
#include <string>

#include "core/base/result.h"
#include "core/wire/messages.h"

namespace mortar::wire {

// Walks a payload and remembers the first field that is wrong; later fields then read as zero.
class FieldReader {
  public:
    FieldReader(std::string_view message, ByteSpan payload)
        : message_(message), at_(payload.data()), left_(payload.size()) {}

    std::uint8_t u8(const char* field) { return number<std::uint8_t>(field); }
    std::uint16_t u16(const char* field) { return number<std::uint16_t>(field); }
    std::uint32_t u32(const char* field) { return number<std::uint32_t>(field); }
    std::uint64_t u64(const char* field) { return number<std::uint64_t>(field); }
    template <class Id>
    Id id(const char* field) {
        static_assert(!std::is_same_v<Id, TopicId>);
        return Id(number<typename Id::rep>(field));
    }
    TopicId topic_id(TopicIds ids, const char* field = "topic_id") {
        const std::uint16_t value = u16(field);
        if (value == LONG_ID_MARK && ids == TopicIds::LONG) [[unlikely]]
            return long_topic_id(field);
        return TopicId(value);
    }
    TopicId long_topic_id(const char* field = "topic_id") {
        const TopicId topic_id(u32(field));
        if (!is_long(topic_id)) fail(field, "a long id is at least 65536");
        return topic_id;
    }
    template <class Enum>
    Enum one_of(const char* field, Enum last) {
        const std::uint8_t value = u8(field);
        if (value > static_cast<std::uint8_t>(last)) [[unlikely]] {
            fail(field, std::to_string(value) + " is not a defined value");
            return Enum{};
        }
        return static_cast<Enum>(value);
    }
    void zero32(const char* field) {
        if (u32(field) != 0) [[unlikely]]
            fail(field, "must be 0");
    }
    template <class Length>
    std::size_t length(const char* field, std::size_t length_max) {
        const std::size_t value = number<Length>(field);
        if (value > length_max) [[unlikely]] {
            fail_above_limit(field, value, length_max);
            return 0;
        }
        return value;
    }
    ByteSpan bytes(const char* field, std::size_t count) {
        if (count > left_) [[unlikely]] {
            fail_too_long(field, count);
            return {};
        }
        const ByteSpan view(at_, count);
        at_ += count;
        left_ -= count;
        return view;
    }
    std::string_view text(const char* field, std::size_t count) {
        return as_string_view(bytes(field, count));
    }

    // For ops without flags, and behind known flags only: nothing may follow.
    template <class Message>
    Result<Message> finish(const Message& message) {
        if (field_ == nullptr && left_ > 0) [[unlikely]]
            fail("tail", std::to_string(left_) + " bytes behind the last field");
        return finish_with_tail(message);
    }
    template <class Message>
    Result<Message> finish_flagged(const Message& message, std::uint16_t flags,
                                   std::uint16_t flags_defined) {
        const bool has_unknown_flag = (flags & ~flags_defined) != 0;
        return has_unknown_flag ? finish_with_tail(message) : finish(message);
    }
    template <class Message>
    Result<Message> finish_with_tail(const Message& message) {
        if (field_ != nullptr) [[unlikely]]
            return malformed();
        return message;
    }

    std::size_t remaining() const { return left_; }
    bool has_failed() const { return field_ != nullptr; }
    void fail(const char* field, std::string what) {
        if (field_ != nullptr) return;
        field_ = field;
        what_ = std::move(what);
        left_ = 0;
    }

  private:
    template <class T>
    T number(const char* field) {
        if (left_ < sizeof(T)) [[unlikely]] {
            fail_at_end(field);
            return 0;
        }
        const T value = load_be<T>(at_);
        at_ += sizeof(T);
        left_ -= sizeof(T);
        return value;
    }
    // Out of line, so that the readers are small enough to be inlined.
    [[gnu::cold, gnu::noinline]] void fail_at_end(const char* field) {
        fail(field, "the frame ends before it");
    }
    [[gnu::cold, gnu::noinline]] void fail_above_limit(const char* field, std::size_t value,
                                                       std::size_t limit) {
        fail(field, std::to_string(value) + " is above the limit " + std::to_string(limit));
    }
    [[gnu::cold, gnu::noinline]] void fail_too_long(const char* field, std::size_t count) {
        fail(field, "its length says " + std::to_string(count) + " bytes, the frame has " +
                        std::to_string(left_) + " left");
    }
    Error malformed() const {
        std::string detail(message_);
        detail.append(" ").append(field_).append(": ").append(what_);
        return make_error(ErrorCode::MALFORMED_PAYLOAD, std::move(detail));
    }

    std::string_view message_;
    const std::byte* at_;
    std::size_t left_;
    const char* field_ = nullptr;  // the first wrong one
    std::string what_;
};

// Appends one frame: grows out once, then writes fields by place. The body stands behind them,
// written by finish_with_body or by the gather write of the caller.
class FrameWriter {
  public:
    enum class Body : bool { FOLLOWS_HERE, WRITTEN_BY_CALLER };

    FrameWriter(ByteVector& out, Op op, std::size_t field_bytes, std::size_t body_bytes = 0,
                Body body = Body::FOLLOWS_HERE)
        : out_(out) {
        const std::size_t frame_len = 1 + field_bytes + body_bytes;
        MORTAR_ASSERT(frame_len <= MAX_FRAME_LEN);
        const std::size_t start = out.size();
        const std::size_t head_end = start + LENGTH_BYTES + 1 + field_bytes;
        const std::size_t total = head_end + (body == Body::FOLLOWS_HERE ? body_bytes : 0);
        // An exact reserve each time would copy a batch once a frame.
        if (total > out.capacity())
            out.reserve(start == 0 ? total : std::max(total, out.capacity() * 2));
        out.resize(head_end);
        at_ = out.data() + start;
        end_ = out.data() + head_end;
        u32(static_cast<std::uint32_t>(frame_len));
        u8(static_cast<std::uint8_t>(op));
    }

    FrameWriter& u8(std::uint8_t value) { return number(value); }
    FrameWriter& u16(std::uint16_t value) { return number(value); }
    FrameWriter& u32(std::uint32_t value) { return number(value); }
    FrameWriter& u64(std::uint64_t value) { return number(value); }
    template <class Tag, class Rep>
    FrameWriter& id(StrongId<Tag, Rep> value) {
        return number(value.value);
    }
    FrameWriter& id(TopicId topic_id) {
        u16(short_topic_id(topic_id));
        return is_long(topic_id) ? u32(topic_id.value) : *this;
    }
    template <class Enum>
    FrameWriter& code(Enum value) {
        return number(static_cast<std::uint8_t>(value));
    }
    FrameWriter& bytes(ByteSpan view) {
        if (!view.empty()) std::memcpy(at_, view.data(), view.size());
        at_ += view.size();
        return *this;
    }
    FrameWriter& text(std::string_view view) { return bytes(as_byte_span(view)); }
    // The field bytes promised are all written.
    void finish() const { MORTAR_ASSERT(at_ == end_); }
    void finish_with_body(ByteSpan view) {
        finish();
        out_.insert(out_.end(), view.begin(), view.end());
    }

  private:
    template <class T>
    FrameWriter& number(T value) {
        store_be(at_, value);
        at_ += sizeof(T);
        return *this;
    }

    ByteVector& out_;
    std::byte* at_ = nullptr;
    std::byte* end_ = nullptr;
};

inline std::uint16_t length16(std::size_t size, std::size_t size_max) {
    MORTAR_ASSERT(size <= size_max);
    return static_cast<std::uint16_t>(size);
}
inline std::uint32_t length32(std::size_t size, std::size_t size_max) {
    MORTAR_ASSERT(size <= size_max);
    return static_cast<std::uint32_t>(size);
}

inline RetentionPolicy read_policy(FieldReader& in) {
    RetentionPolicy policy;
    policy.max_age_ms = in.u64("max_age_ms");
    policy.max_bytes = in.u64("max_bytes");
    policy.when_settled = in.one_of("when_settled", std::uint8_t{1}) != 0;
    policy.drops_unsettled = in.one_of("drops_unsettled", std::uint8_t{1}) != 0;
    return policy;
}

// The tail of a result, if something holds messages. Any other tail is ignored.
inline RetentionHold read_hold(FieldReader in) {
    RetentionHold hold{static_cast<RetentionHold::Kind>(in.u8("hold"))};
    hold.group = in.text("group", in.u16("group_len"));
    return in.has_failed() ? RetentionHold{} : hold;
}

inline Properties read_properties(FieldReader& in) {
    Properties properties;
    properties.timestamp_unix_ms = in.u64("timestamp_unix_ms");
    properties.headers = in.bytes("headers", in.u32("headers_len"));
    return properties;
}

}  // namespace mortar::wire
