#include "core/partition/topic_keeper.h"

#include <gtest/gtest.h>

#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/meta/open_alone.h"

namespace mortar::topic_keeper_test {
namespace {

class TopicKeeperTest : public sim::SimFixture {
  protected:
    // One that has opened all, and does not run yet.
    void with_keeper(const std::function<void(Fiber&, TopicKeeper&)>& body) {
        run_on(node, [&](Fiber& fiber) {
            metadata = testing::open_alone(fiber, env, "metadata", 64, LeaderEpoch(1)).value();
            first = metadata->catalog().ledger().first;
            TopicKeeper keeper(env, *metadata, table);
            ASSERT_TRUE(keeper.open_all(fiber).ok());
            body(fiber, keeper);
            EXPECT_TRUE(table.close(fiber).ok());
            EXPECT_TRUE(metadata->close(fiber).ok());
        });
    }

    sim::SimNode& node = world.add_node("broker");
    Env env = node.env();
    std::unique_ptr<MetadataLog> metadata;
    std::function<Result<void>()> before_removal = [] { return Result<void>(); };
    PartitionTable table{
        env, LogOptions{}, {.before_removal = [this](Fiber&) { return before_removal(); }}};
    std::uint64_t first = 0;  // generation of the ledger
};

TEST_F(TopicKeeperTest, does_not_keep_a_log_of_the_ledger_that_ended_while_it_waited_to_open_it) {
    with_keeper([&](Fiber& fiber, TopicKeeper& keeper) {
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
    });
}

TEST_F(TopicKeeperTest, takes_no_log_of_this_life_for_a_leftover) {
    with_keeper([&](Fiber& fiber, TopicKeeper& keeper) {
        before_removal = []() -> Result<void> { return make_error(ErrorCode::IO_ERROR); };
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
    });
}

TEST_F(TopicKeeperTest, is_not_done_with_a_deletion_before_its_commit_is_saved) {
    with_keeper([&](Fiber& fiber, TopicKeeper& keeper) {
        int try_count = 0;
        before_removal = [&]() -> Result<void> {
            if (++try_count < 3) return make_error(ErrorCode::METADATA_READ_ONLY);
            return {};
        };
        for (const std::uint64_t ended : {first, first + 1}) {
            ASSERT_TRUE(metadata->propose(fiber, LedgerStarted{ended + 1}).ok());
            ASSERT_TRUE(metadata->propose(fiber, LedgerEnded{ended}).ok());
        }
        Group running(env.scheduler);
        running.spawn("test.keeper", [&](Fiber& own) { keeper.run(own); });
        EXPECT_TRUE(keeper.wait_done(fiber, metadata->catalog().last_mutation()).ok());
        // Three for the first log, and one for the second, though that was never open.
        EXPECT_EQ(try_count, 4);
        running.cancel_and_join(fiber);
    });
}

}  // namespace
}  // namespace mortar::topic_keeper_test
