// The frames here were exchanged with nats-server 2.15.3; only inbox names and values are simplified.
#include "tools/programs/bench/versus/nats_codec.h"

#include <gtest/gtest.h>

namespace mortar::bench::versus::nats::nats_codec_test {
namespace {

TEST(NatsCodec, publishes_with_and_without_a_reply_subject) {
    ByteVector out;
    encode_pub(out, "t", "i.r", as_byte_span("................xy"),
               {0x6161616161616161, 0x6262626262626262});
    encode_pub(out, "$JS.ACK.t.bench.1.1.1.1798504305590202079.0", "", "");
    EXPECT_EQ(as_string_view(out),
              "PUB t i.r 18\r\naaaaaaaabbbbbbbbxy\r\nPUB "
              "$JS.ACK.t.bench.1.1.1.1798504305590202079.0 0\r\n\r\n");
}

TEST(NatsCodec, takes_a_delivery_by_its_size_and_only_when_it_is_complete) {
    const std::string input = "MSG t 1 $JS.ACK.t.bench.1.1.1.1798504305590202079.0 4\r\na\r\nb\r\n";
    const std::string more = input + "PING\r\n";
    const Frame frame = *decode(more);
    EXPECT_EQ(frame.size, input.size());
    EXPECT_EQ(frame.reply_to, "$JS.ACK.t.bench.1.1.1.1798504305590202079.0");
    EXPECT_EQ(frame.payload, "a\r\nb");
    EXPECT_TRUE(decode(std::string_view(more).substr(frame.size))->kind == Frame::Kind::PING);
    for (std::size_t size = 0; size < input.size(); ++size)
        EXPECT_EQ(decode(std::string_view(input).substr(0, size))->size, 0u);
}

TEST(NatsCodec, tells_an_acknowledgement_from_a_status) {
    const Frame ack = *decode("MSG i.r 1 22\r\n{\"stream\":\"t\",\"seq\":1}\r\n");
    EXPECT_EQ(ack.payload, R"({"stream":"t","seq":1})");
    EXPECT_TRUE(ack.status.empty() && ack.reply_to.empty());
    const Frame status =
        *decode("HMSG i.r 1 36 36\r\nNATS/1.0 503\r\nNats-Subject: none\r\n\r\n\r\n");
    EXPECT_EQ(status.status, "503");
    EXPECT_TRUE(status.payload.empty());
}

TEST(NatsCodec, fails_on_an_error_or_a_malformed_line) {
    EXPECT_TRUE(decode("-ERR 'Unknown Protocol Operation'\r\n").is(ErrorCode::INTERNAL));
    for (const char* line :
         {"MSG t 1\r\n", "MSG t 1 x\r\n", "MSG t 1 a b 0\r\n", "HMSG t 1 5 4\r\n"})
        EXPECT_TRUE(decode(line).is(ErrorCode::MALFORMED_PAYLOAD)) << line;
}

}  // namespace
}  // namespace mortar::bench::versus::nats::nats_codec_test
