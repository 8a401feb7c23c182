// An envelope written by hand from the contract: what is on a disk today must be read for ever.
#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/wire/envelope.h"

namespace mortar::wire::envelope_golden_test {
namespace {

constexpr std::string_view TWO_DEATHS =
    "4d4d444c"          // magic "MMDL"
    "01"                // version
    "02"                // hops
    "0001"              // topic_id 1
    "0002"              // partition 2
    "0000000000000011"  // sequence 17
    "0003"              // group_id 3
    "00000005"          // failures 5
    "0000019b2d6f0001"  // first failure
    "0000019b2d6f0002"  // last failure
    "00"                // reason: failed
    "0001"              // the second death
    "0002"
    "0000000000000012"
    "0004"
    "00000000"
    "0000019b2d6f0003"
    "0000019b2d6f0003"
    "01"           // reason: rejected
    "76616c7565";  // the original value

ByteVector from_text(std::string_view hex) {
    ByteVector bytes(hex.size() / 2);
    EXPECT_TRUE(from_hex(hex, bytes));
    return bytes;
}

// contract 7 (MMDL)
TEST(EnvelopeGolden, two_deaths) {
    const ByteVector bytes = from_text(TWO_DEATHS);
    const Result<Envelope> envelope = decode_envelope(bytes);
    ASSERT_TRUE(envelope.ok()) << envelope.error().to_string();
    const Hop first{TopicId(1), PartitionIndex(2), Sequence(17),  GroupId(3),
                    5,          0x19b2d6f0001,     0x19b2d6f0002, DeathReason::FAILED};
    const Hop second{TopicId(1), PartitionIndex(2), Sequence(18),  GroupId(4),
                     0,          0x19b2d6f0003,     0x19b2d6f0003, DeathReason::REJECTED};
    EXPECT_EQ(envelope->hops, (std::vector{first, second}));
    EXPECT_EQ(as_string_view(envelope->original), "value");
    EXPECT_EQ(envelope->original.data(), bytes.data() + envelope_head_bytes(2));  // borrowed
    EXPECT_EQ(encode_envelope(envelope->hops, envelope->original), bytes);
}

TEST(EnvelopeGolden, what_is_none_is_refused_with_the_reason) {
    const auto refusal = [](std::size_t offset, int byte) {
        ByteVector bytes = from_text(TWO_DEATHS);
        bytes[offset] = static_cast<std::byte>(byte);
        const Result<Envelope> envelope = decode_envelope(bytes);
        EXPECT_TRUE(envelope.is(ErrorCode::MALFORMED_PAYLOAD));
        return envelope.ok() ? std::string() : envelope.error().detail;
    };
    EXPECT_EQ(refusal(0, 'X'), "MMDL: the value does not begin with it: this is no dead letter");
    EXPECT_EQ(refusal(4, 3), "MMDL: version 3 is not known, only 1 and 2");
    EXPECT_EQ(refusal(5, 0), "MMDL: 0 hops, 1 to 14 are possible");
    EXPECT_EQ(refusal(5, 15), "MMDL: 15 hops, 1 to 14 are possible");
    EXPECT_EQ(refusal(5, 3), "MMDL: it ends within its head");
    EXPECT_EQ(refusal(17, 0), "MMDL: a hop has sequence 0");
    EXPECT_EQ(refusal(ENVELOPE_FIXED_BYTES + HOP_BYTES - 1, 2), "MMDL: reason 2 is not defined");
    const ByteVector bytes = from_text(TWO_DEATHS);
    for (std::size_t size = 0; size < envelope_head_bytes(2); ++size)
        EXPECT_TRUE(decode_envelope(ByteSpan(bytes).first(size)).is(ErrorCode::MALFORMED_PAYLOAD));
    EXPECT_TRUE(decode_envelope(ByteSpan(bytes).first(envelope_head_bytes(2))).ok());
}

// contract L1
TEST(EnvelopeGolden, the_longest_head_fits_in_512_bytes) {
    const std::vector<Hop> hops(ENVELOPE_HOPS_MAX, Hop{.sequence = Sequence(1)});
    EXPECT_LE(encode_envelope(hops, {}).size(), MAX_ENVELOPE_HEAD_LEN);
}

}  // namespace
}  // namespace mortar::wire::envelope_golden_test
