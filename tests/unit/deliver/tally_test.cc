// What a delivery counts beside the groups' books: latencies, and what deleted groups had come to.
#include <gtest/gtest.h>

#include "tests/unit/deliver/client.h"

namespace mortar::tally_test {
namespace {

using testing::DeliveryBench;
using testing::Reader;
using testing::TOPIC;

TEST(DeliveryTally, tells_how_long_messages_took_from_pub_to_ack) {
    DeliveryBench bench;
    bench.publish("of an earlier life");
    bench.kill();
    const MonoTime before = bench.now();
    bench.publish("now");
    const MonoTime published = bench.now();
    Reader client(bench, "g");
    const auto messages = client.pull();
    ASSERT_EQ(messages.size(), 2u);
    bench.run_for(milliseconds(300));
    const MonoTime acknowledged = bench.now();
    EXPECT_TRUE(client.ack(messages[1]));
    EXPECT_TRUE(client.ack(messages[0]));
    client.link.ack(client.ack_of(messages[1].msg));  // a second one is none
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_DELIVERY);
    const Histogram latencies = bench.delivery().tally().latencies.last_minute(bench.now());
    EXPECT_EQ(latencies.count(), 1u);
    EXPECT_GE(Duration{static_cast<std::int64_t>(latencies.max_ns())}, acknowledged - published);
    EXPECT_LE(Duration{static_cast<std::int64_t>(latencies.max_ns())}, acknowledged - before);
}

TEST(DeliveryTally, keeps_what_deleted_groups_had_come_to) {
    DeliveryBench bench;
    bench.publish_many(4);
    Reader client(bench, "g");
    const auto messages = client.pull();
    ASSERT_EQ(messages.size(), 4u);
    EXPECT_TRUE(client.ack(messages[0]));
    EXPECT_TRUE(client.ack(messages[1]));
    EXPECT_TRUE(client.nack(messages[2], wire::NackReason::REJECT));
    client.link.close();
    bench.run_for(seconds(1));
    EXPECT_TRUE(bench.delivery().tally().deleted_groups.empty());
    const GroupId group_id = bench.metadata().catalog().find_group("g")->group_id;
    bench.propose(GroupDeleted{group_id});
    bench.run_for(seconds(1));
    const DeliveryTally& tally = bench.delivery().tally();
    EXPECT_EQ(tally.deleted_group_count, 1u);
    ASSERT_TRUE(tally.deleted_groups.contains(TOPIC));
    EXPECT_EQ(tally.deleted_groups.at(TOPIC).acknowledged, 2u);
    EXPECT_EQ(tally.deleted_groups.at(TOPIC).dropped, 1u);
    EXPECT_EQ(tally.deleted_groups.at(TOPIC).dlq, 1u);
    bench.propose(TopicDeleted{TOPIC});
    bench.run_for(seconds(1));
}

}  // namespace
}  // namespace mortar::tally_test
