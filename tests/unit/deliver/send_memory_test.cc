// Delivery of large messages while the node has memory for only one of them.
#include <gtest/gtest.h>

#include "tests/unit/deliver/client.h"

namespace mortar::send_memory_test {
namespace {

using testing::DeliveryBench;
using testing::range;
using testing::Reader;

constexpr std::size_t VALUE_BYTES = 2 * LARGE_RECORD_BYTES;

class LargeMessages : public ::testing::Test {
  protected:
    LargeMessages() {
        bench.options.large_message_quota = quota;
        bench.next_term();
        bench.publish(large);
    }
    static void pull_without_reading(Reader& reader) {
        reader.link.is_stuck = true;
        EXPECT_TRUE(reader.pull().empty());
    }

    const std::string large = std::string(VALUE_BYTES, 'v');
    std::shared_ptr<Quota> quota = std::make_shared<Quota>(VALUE_BYTES);
    DeliveryBench bench{3};
};

TEST_F(LargeMessages, wait_for_memory_while_small_ones_pass) {
    Reader stuck(bench, "stuck");
    Reader waiting(bench, "g");
    pull_without_reading(stuck);
    EXPECT_EQ(quota->used(), VALUE_BYTES);
    bench.publish("small", 1);
    const auto first = waiting.pull();
    ASSERT_EQ(first.size(), 1u);
    EXPECT_EQ(first[0].value, "small");
    EXPECT_TRUE(waiting.pull().empty());
    EXPECT_TRUE(waiting.last_is_ok());

    waiting.link.pull(waiting.pull_of(0, 1000));
    stuck.link.is_stuck = false;
    bench.run_for(milliseconds(20));
    const auto second = waiting.messages();
    ASSERT_EQ(second.size(), 1u);
    EXPECT_EQ(second[0].value, large);
    EXPECT_EQ(second[0].msg.attempt, 1);
}

TEST_F(LargeMessages, are_not_held_up_by_a_member_that_stopped_pulling_or_ended) {
    Reader stuck(bench, "stuck");
    Reader idle(bench, "idle");
    Reader closed(bench, "closed");
    Reader last(bench, "g");
    pull_without_reading(stuck);
    EXPECT_TRUE(idle.pull().empty());
    EXPECT_TRUE(closed.pull().empty());
    closed.link.close();
    last.link.pull(last.pull_of(0, 5000));
    stuck.link.is_stuck = false;
    bench.run_for(SEND_TURN_MAX + milliseconds(50));
    EXPECT_EQ(sequences(last.messages()), range(1, 1));
    EXPECT_EQ(sequences(idle.pull()), range(1, 1));
    EXPECT_EQ(quota->used(), 0u);
}

TEST_F(LargeMessages, of_several_partitions_all_arrive_in_order) {
    bench.publish(large + "longer than the quota", 0);
    for (std::uint16_t i = 0; i < 4; ++i)
        bench.publish(large, static_cast<std::uint16_t>(1 + i % 2));
    Reader reader(bench, "g");
    std::vector<std::vector<std::uint64_t>> got(3);
    for (int i = 0; i < 6; ++i) {
        for (const testing::Message& message : reader.pull())
            got.at(message.msg.partition.value).push_back(message.msg.sequence.value);
    }
    EXPECT_EQ(got, std::vector(3, range(1, 2)));
    EXPECT_EQ(quota->used(), 0u);
}

}  // namespace
}  // namespace mortar::send_memory_test
