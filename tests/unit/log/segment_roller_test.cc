#include <gtest/gtest.h>

#include "core/log/partition_log.h"
#include "core/log/tail_cache.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::segment_roller_test {
namespace {

using SegmentRollerTest = sim::SimFixture;

TEST_F(SegmentRollerTest, small_segments_do_not_queue_up_on_a_slow_disk) {
    sim::SimNode& node = world.add_node("broker");
    run_on(node, [&](Fiber& fiber) {
        Env env = node.env();
        const auto log =
            PartitionLog::open(fiber, env, "topics/1/0", "1/0", {}, std::make_shared<TailBudget>())
                .value();
        log->limit_segments(64U << 10);
        const ByteVector value(40'000);
        Record record;
        record.leader_epoch = LeaderEpoch(1);
        record.value = value;
        const auto segments_for = [&](int record_count) {
            const std::size_t before = log->extents().size();
            for (int i = 0; i < record_count; ++i)
                EXPECT_TRUE(log->append(record).ok());
            EXPECT_TRUE(log->make_durable(fiber).ok());
            return log->extents().size() - before;
        };
        EXPECT_EQ(segments_for(10), 10U);
        node.disk().faults().slow_files = {
            .prefix = "topics", .delay = milliseconds(200), .is_of_syncs_only = true};
        EXPECT_EQ(segments_for(1), 1U);
        EXPECT_EQ(segments_for(10), 1U);
        EXPECT_TRUE(log->close(fiber).ok());
    });
}

}  // namespace
}  // namespace mortar::segment_roller_test
