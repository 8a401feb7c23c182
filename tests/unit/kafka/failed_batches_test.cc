#include "core/kafka/failed_batches.h"

#include <gtest/gtest.h>

#include "tests/unit/produce/fakes.h"

namespace mortar::kafka::failed_batches_test {

using Position = FailedBatches::Position;

FailedBatches::Batch at(std::uint32_t number, std::int32_t partition = 0,
                        std::uint16_t generation = 0) {
    return {7, partition, {ProducerId(1), generation, number}, 1};
}

struct KafkaFailedBatches : ::testing::Test {
    testing::FakeWorld world;
    FailedBatches failed{world.clock};
};

TEST_F(KafkaFailedBatches, last_until_all_are_decided_also_across_the_wrap) {
    failed.on_failed(at(0));
    failed.on_failed(at(INT32_MAX));
    EXPECT_EQ(failed.position_of(at(0)), Position::BEHIND);
    EXPECT_EQ(failed.position_of(at(1, 1)), Position::UNRELATED);
    EXPECT_EQ(failed.position_of(at(1, 0, 1)), Position::UNRELATED);
    failed.on_decided(at(INT32_MAX));
    EXPECT_EQ(failed.position_of(at(0)), Position::FIRST);
    failed.on_decided(at(0));
    EXPECT_EQ(failed.position_of(at(5)), Position::UNRELATED);
}

TEST_F(KafkaFailedBatches, do_not_hold_a_producer_that_has_dropped_one) {
    failed.on_failed(at(1));
    for (std::uint32_t i = 0; i <= FailedBatches::FOLLOWER_COUNT_MAX; ++i) {
        ASSERT_EQ(failed.position_of(at(2)), Position::BEHIND);
        failed.on_failed(at(2));
    }
    EXPECT_EQ(failed.position_of(at(2)), Position::FIRST);
}

TEST_F(KafkaFailedBatches, assume_a_failure_in_partitions_that_found_no_room) {
    constexpr auto LAST = static_cast<std::int32_t>(FailedBatches::PARTITION_COUNT_MAX);
    for (std::int32_t partition = 0; partition <= LAST; ++partition)
        failed.on_failed(at(1, partition));
    EXPECT_EQ(failed.position_of(at(2, LAST)), Position::BEHIND);
    world.pass(seconds(60));
    failed.on_failed(at(1, LAST));
    EXPECT_EQ(failed.position_of(at(1, LAST)), Position::FIRST);
}

}  // namespace mortar::kafka::failed_batches_test
