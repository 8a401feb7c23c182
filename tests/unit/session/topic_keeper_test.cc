#include "core/session/topic_keeper.h"

#include <gtest/gtest.h>

#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/meta/open_alone.h"

namespace mortar::topic_keeper_test {
namespace {

using TopicKeeperTest = sim::SimFixture;

TEST_F(TopicKeeperTest, does_not_keep_a_log_of_the_ledger_that_ended_while_it_waited_to_open_it) {
    sim::SimNode& node = world.add_node("broker");
    run_on(node, [&](Fiber& fiber) {
        Env env = node.env();
        const auto metadata =
            testing::open_alone(fiber, env, "metadata", 64, LeaderEpoch(1)).value();
        PartitionTable table(env, LogOptions{});
        TopicKeeper keeper(env, *metadata, table);
        ASSERT_TRUE(keeper.open_all(fiber).ok());
        const std::uint64_t first = metadata->catalog().ledger().first;
        ASSERT_TRUE(metadata->propose(fiber, LedgerStarted{first + 1}).ok());

        // The table opens one thing at a time, and this one takes many times as long as a mutation.
        Topic wide;
        wide.topic_id = TopicId(1);
        wide.partition_count = 256;
        Group others(env.scheduler);
        others.spawn("test.wide",
                     [&](Fiber& own) { EXPECT_TRUE(table.open_topic(own, wide).ok()); });
        others.spawn("test.end", [&](Fiber& own) {
            EXPECT_TRUE(metadata->propose(own, LedgerEnded{first}).ok());
        });
        ASSERT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + microseconds(1)).ok());
        EXPECT_TRUE(keeper.open_tail(fiber).ok());
        EXPECT_TRUE(others.join(fiber).ok());

        EXPECT_EQ(table.find(ledger_log(first)), nullptr);
        EXPECT_NE(table.find(ledger_log(first + 1)), nullptr);
        EXPECT_TRUE(table.close(fiber).ok());
        EXPECT_TRUE(metadata->close(fiber).ok());
    });
}

TEST_F(TopicKeeperTest, takes_no_log_of_this_life_for_a_leftover) {
    sim::SimNode& node = world.add_node("broker");
    run_on(node, [&](Fiber& fiber) {
        Env env = node.env();
        const auto metadata =
            testing::open_alone(fiber, env, "metadata", 64, LeaderEpoch(1)).value();
        PartitionTable table(env, LogOptions{});
        table.set_before_removal(
            [](Fiber&) -> Result<void> { return make_error(ErrorCode::IO_ERROR); });
        TopicKeeper keeper(env, *metadata, table);
        ASSERT_TRUE(keeper.open_all(fiber).ok());
        const std::uint64_t first = metadata->catalog().ledger().first;
        const std::string folder = partition_folder(ledger_log(first));
        ASSERT_TRUE(env.disk.make_folders(fiber, folder).ok());
        ASSERT_TRUE(metadata->propose(fiber, LedgerStarted{first + 1}).ok());
        ASSERT_TRUE(metadata->propose(fiber, LedgerEnded{first}).ok());
        const auto let_work = [&](TopicKeeper& working) {
            Group running(env.scheduler);
            running.spawn("test.keeper", [&](Fiber& own) { working.run(own); });
            EXPECT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + seconds(1)).ok());
            running.cancel_and_join(fiber);
        };

        let_work(keeper);
        EXPECT_TRUE(env.disk.list(fiber, folder).ok());

        TopicKeeper of_next_life(env, *metadata, table);
        ASSERT_TRUE(of_next_life.open_all(fiber).ok());
        let_work(of_next_life);
        EXPECT_TRUE(env.disk.list(fiber, folder).is(ErrorCode::NOT_FOUND));
        EXPECT_TRUE(table.close(fiber).ok());
        EXPECT_TRUE(metadata->close(fiber).ok());
    });
}

}  // namespace
}  // namespace mortar::topic_keeper_test
