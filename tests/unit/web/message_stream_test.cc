// RFC 6455 around our frames, without a socket: any cut of the bytes gives the same.
#include "core/web/message_stream.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "core/env/rng.h"
#include "core/wire/codec.h"
#include "tests/unit/web/browser.h"

namespace mortar::web::message_stream_test {
namespace {

using testing::LAST;
using testing::web_frame;

ByteVector our_frame(std::size_t payload_bytes, std::uint8_t fill) {
    ByteVector frame;
    ByteWriter writer(frame);
    writer.u32(static_cast<std::uint32_t>(payload_bytes + 1));
    writer.u8(3);
    frame.resize(frame.size() + payload_bytes, std::byte{fill});
    return frame;
}
void add(ByteVector& to, ByteSpan bytes) {
    to.insert(to.end(), bytes.begin(), bytes.end());
}

// All that comes out when the bytes arrive in pieces of at most so many.
ByteVector read_all(MessageReader& reader, ByteVector bytes, Rng& rng, std::size_t piece_max) {
    ByteVector all;
    for (std::size_t at = 0; at < bytes.size();) {
        const std::size_t size = std::min<std::size_t>(rng.below(piece_max) + 1, bytes.size() - at);
        const MutableByteSpan piece = MutableByteSpan(bytes).subspan(at, size);
        add(all, piece.first(reader.take(piece)));
        at += size;
    }
    return all;
}

TEST(MessageReader, gives_the_frames_however_they_are_cut_and_fragmented) {
    Rng rng(7);
    for (int round = 0; round < 100; ++round) {
        ByteVector sent;
        ByteVector expected;
        for (int i = 0; i < 5; ++i) {
            const ByteVector frame = our_frame(rng.below(round % 10 == 0 ? 70'000 : 300), 'a');
            add(expected, frame);
            std::size_t at = 0;
            for (bool is_first = true; is_first || at < frame.size(); is_first = false) {
                const std::size_t size =
                    std::min<std::size_t>(rng.below(frame.size()) + 1, frame.size() - at);
                const bool is_last = at + size == frame.size();
                const auto first_byte = static_cast<std::uint8_t>((is_last ? LAST : 0) |
                                                                  (is_first ? testing::BINARY : 0));
                add(sent, web_frame(ByteSpan(frame).subspan(at, size), {first_byte}));
                at += size;
                // Control frames stand between fragments.
                if (rng.one_in(3)) add(sent, web_frame(as_byte_span("hi"), {LAST | testing::PING}));
                if (rng.one_in(3)) add(sent, web_frame({}, {LAST | testing::PONG}));
            }
        }
        add(sent, web_frame(as_byte_span("last"), {LAST | testing::PING}));
        MessageReader reader;
        EXPECT_EQ(read_all(reader, sent, rng, round % 2 == 0 ? 3 : 5'000), expected);
        EXPECT_FALSE(reader.ending() || reader.has_broken_frame() || reader.is_in_message());
        EXPECT_EQ(as_string_view(reader.take_ping().value()), "last");
        EXPECT_FALSE(reader.take_ping().has_value());
    }
}

TEST(MessageReader, ends_with_the_code_that_the_violation_has) {
    const ByteVector frame = our_frame(10, 'a');
    struct Case {
        const char* what;
        ByteVector bytes;
        CloseCode code;
    };
    const auto with = [&frame](std::uint8_t first_byte, bool is_masked = true) {
        return web_frame(frame, {first_byte, is_masked});
    };
    const ByteVector long_ping = web_frame(ByteVector(126), {LAST | testing::PING});
    ByteVector second_begins = with(testing::BINARY);
    add(second_begins, with(LAST | testing::BINARY));
    ByteVector wasteful = {std::byte{LAST | testing::BINARY}, std::byte{0xFE}, std::byte{0},
                           std::byte{5}};
    wasteful.resize(8);
    const Case cases[] = {
        {"text", with(LAST | testing::TEXT), CloseCode::WRONG_TYPE},
        {"not masked", with(LAST | testing::BINARY, false), CloseCode::PROTOCOL_ERROR},
        {"text, not masked", with(LAST | testing::TEXT, false), CloseCode::PROTOCOL_ERROR},
        {"compressed", with(LAST | 0x40 | testing::BINARY), CloseCode::PROTOCOL_ERROR},
        {"an unknown opcode", with(LAST | 3), CloseCode::PROTOCOL_ERROR},
        {"an unknown control opcode", with(LAST | 11), CloseCode::PROTOCOL_ERROR},
        {"a continuation of nothing", with(LAST), CloseCode::PROTOCOL_ERROR},
        {"a message in another", second_begins, CloseCode::PROTOCOL_ERROR},
        {"a fragmented PING", with(testing::PING), CloseCode::PROTOCOL_ERROR},
        {"a long PING", long_ping, CloseCode::PROTOCOL_ERROR},
        {"a length in too many bytes", wasteful, CloseCode::PROTOCOL_ERROR},
        {"too big", web_frame({}, {LAST | testing::BINARY, true, MESSAGE_BYTES_MAX + 1}),
         CloseCode::TOO_BIG},
        {"far too big", web_frame({}, {LAST | testing::BINARY, true, ~std::uint64_t{0}}),
         CloseCode::TOO_BIG},
        {"CLOSE", web_frame({}, {LAST | testing::CLOSE}), CloseCode::NORMAL},
    };
    for (const Case& c : cases) {
        Rng rng(1);
        MessageReader reader;
        ByteVector bytes = c.bytes;
        add(bytes, web_frame(frame));  // dropped
        EXPECT_LE(read_all(reader, bytes, rng, 9).size(), frame.size()) << c.what;
        ASSERT_TRUE(reader.ending().has_value()) << c.what;
        EXPECT_EQ(reader.ending()->code, c.code) << c.what;
    }
}

TEST(MessageReader, joins_fragments_up_to_the_limit) {
    MessageReader reader;
    Rng rng(1);
    const ByteVector frame = our_frame(wire::MAX_FRAME_LEN - 1, 'a');
    const std::size_t half = frame.size() / 2;
    ByteVector bytes = web_frame(ByteSpan(frame).first(half), {testing::BINARY});
    EXPECT_EQ(read_all(reader, bytes, rng, 300'000).size(), half);
    // A PING in the middle is none of the message's bytes.
    EXPECT_EQ(read_all(reader, web_frame(ByteVector(125), {LAST | testing::PING}), rng, 50).size(),
              0u);
    MessageReader over = reader;
    EXPECT_EQ(
        read_all(reader, web_frame(ByteSpan(frame).subspan(half), {LAST}), rng, 300'000).size(),
        frame.size() - half);
    EXPECT_FALSE(reader.ending().has_value());
    bytes = web_frame({}, {LAST, true, frame.size() - half + 1});
    EXPECT_EQ(read_all(over, bytes, rng, 50).size(), 0u);
    EXPECT_EQ(over.ending().value().code, CloseCode::TOO_BIG);
}

TEST(MessageReader, wants_one_whole_frame_in_each_message) {
    const ByteVector frame = our_frame(10, 'a');
    ByteVector two = frame;
    add(two, frame);
    const ByteVector cases[] = {{}, ByteVector(3), ByteVector(frame.begin(), frame.end() - 1), two};
    for (const ByteVector& payload : cases) {
        Rng rng(1);
        MessageReader reader;
        const ByteVector given = read_all(reader, web_frame(payload), rng, 4);
        EXPECT_TRUE(reader.has_broken_frame()) << payload.size();
        EXPECT_LE(given.size(), frame.size()) << payload.size();
    }
}

// Whatever a socket takes of each write, every frame arrives as a message of its own.
TEST(MessageWriter, makes_a_message_of_each_frame_however_little_goes_out) {
    Rng rng(3);
    for (int round = 0; round < 100; ++round) {
        std::vector<ByteVector> frames;
        ByteVector stream;
        for (int i = 0; i < 100; ++i) {
            const std::size_t size = rng.one_in(20) ? rng.below(70'000) : rng.below(200);
            frames.push_back(our_frame(size + 5, static_cast<std::uint8_t>(i)));
            add(stream, frames.back());
        }
        // As an outbox gives them: parts that end anywhere but in the first bytes of a frame.
        std::vector<ByteVector> parts;
        for (const ByteVector& frame : frames) {
            if (parts.empty() || rng.one_in(4)) parts.emplace_back();
            add(parts.back(), ByteSpan(frame).first(9));
            if (rng.one_in(4)) parts.emplace_back();
            add(parts.back(), ByteSpan(frame).subspan(9));
        }
        MessageWriter writer;
        ByteVector sent;
        std::vector<ByteSpan> rest(parts.begin(), parts.end());
        while (!rest.empty()) {
            MessageWriter::Batch batch;
            writer.gather(rest, batch);
            ByteVector all;
            for (const ByteSpan view : batch.views())
                add(all, view);
            const std::size_t size = rng.below(rng.one_in(2) ? 12 : all.size()) + 1;
            all.resize(std::min(size, all.size()));
            add(sent, all);
            std::size_t taken = writer.on_written(batch, all.size());
            while (!rest.empty() && taken >= rest.front().size()) {
                taken -= rest.front().size();
                rest.erase(rest.begin());
            }
            if (!rest.empty()) rest.front() = rest.front().subspan(taken);
        }
        EXPECT_TRUE(writer.is_between_messages());
        for (const ByteVector& frame : frames) {
            const std::optional<testing::Received> message = testing::take_web_frame(sent);
            ASSERT_TRUE(message.has_value());
            ASSERT_EQ(message->opcode, testing::BINARY);
            ASSERT_EQ(message->payload, frame);
        }
        EXPECT_TRUE(sent.empty());
    }
}

TEST(MessageWriter, knows_whether_the_last_word_was_a_refusal) {
    const auto has_refused = [](ErrorCode code, wire::Op op) {
        ByteVector frame;
        wire::encode_err(frame, code, static_cast<std::uint8_t>(op), "why");
        const ByteSpan parts[] = {frame};
        MessageWriter writer;
        MessageWriter::Batch batch;
        writer.gather(parts, batch);
        return writer.has_refused();
    };
    EXPECT_TRUE(has_refused(ErrorCode::AUTH_FAILED, wire::Op::CONNECT));
    EXPECT_TRUE(has_refused(ErrorCode::QUOTA_EXCEEDED, wire::Op{wire::NO_OP}));
    EXPECT_FALSE(has_refused(ErrorCode::UNKNOWN_TOPIC, wire::Op::PUB));
}

}  // namespace
}  // namespace mortar::web::message_stream_test
