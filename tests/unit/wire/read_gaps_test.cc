// The end of a READ's result for a client that passes gaps.
#include <gtest/gtest.h>

#include "core/base/hash.h"
#include "core/wire/queries.h"

namespace mortar::read_gaps_test {
namespace {

TEST(ReadResult, ends_with_gaps_unless_the_broker_is_older) {
    wire::ReadResultWriter writer;
    EXPECT_TRUE(wire::decode_read_result_with_gaps(writer.bytes())->gap_ends.empty());
    const std::vector<wire::Position> ends = {{PartitionIndex(3), Sequence(0x100'0000'0001)}};
    writer.add_gap_ends(ends);
    EXPECT_EQ(to_hex(writer.bytes()), "0000000100030000010000000001");
    EXPECT_EQ(wire::decode_read_result_with_gaps(writer.bytes())->gap_ends, ends);
    EXPECT_TRUE(wire::decode_read_result_with_gaps(ByteSpan(writer.bytes()).first(13))
                    .is(ErrorCode::MALFORMED_PAYLOAD));
}

TEST(ReadResult, with_the_largest_message_and_a_gap_in_each_partition_fits_a_frame) {
    const ByteVector value(wire::MAX_MSG_VALUE_LEN);
    wire::StoredMessage message;
    message.value = value;
    wire::ReadResultWriter writer;
    writer.add(message);
    std::vector<wire::Position> ends(wire::POSITION_COUNT_MAX);
    for (std::size_t i = 0; i < ends.size(); ++i)
        ends[i].partition = PartitionIndex(static_cast<std::uint16_t>(i));
    writer.add_gap_ends(ends);
    EXPECT_LE(writer.bytes().size(), wire::MAX_OK_RESULT_LEN);
    EXPECT_FALSE(wire::decode_read_result_with_gaps(writer.bytes())->gap_ends.empty());
}

}  // namespace
}  // namespace mortar::read_gaps_test
