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

// The keeper does not run, so it removes no file.
TEST_F(TopicKeeperTest, ends_the_service_of_a_topic_as_soon_as_its_deletion_is_applied) {
    with_keeper([&](Fiber& fiber, TopicKeeper&) {
        ASSERT_TRUE(metadata->propose(fiber, TopicCreated{"a", 1}).ok());
        const Topic topic = *metadata->catalog().find_topic("a");
        ASSERT_TRUE(table.open_topic(fiber, topic).ok());
        const PartitionKey log{topic.topic_id, PartitionIndex(0)};
        ASSERT_NE(table.find(log), nullptr);
        ASSERT_TRUE(metadata->propose(fiber, TopicDeleted{topic.topic_id}).ok());
        EXPECT_EQ(table.find(log), nullptr);
    });
}

// A restart finds the directories of topics whose removal was postponed.
class ManyLeftoversTest : public TopicKeeperTest {
  protected:
    static constexpr std::size_t COUNT = 20;

    // The body runs once a keeper has begun to remove them.
    void during_sweep(const std::function<void(Fiber&, TopicKeeper&, Group&)>& body) {
        with_keeper([&](Fiber& fiber, TopicKeeper&) {
            for (std::size_t i = 0; i < COUNT; ++i) {
                ASSERT_TRUE(metadata->propose(fiber, TopicCreated{"old", 1}).ok());
                const TopicId topic_id = metadata->catalog().find_topic("old")->topic_id;
                ASSERT_TRUE(metadata->propose(fiber, TopicDeleted{topic_id}).ok());
                leftovers.push_back("topics/" + std::to_string(topic_id.value));
                ASSERT_TRUE(env.disk.make_folders(fiber, leftovers.back()).ok());
            }
            TopicKeeper restarted(env, *metadata, table);
            ASSERT_TRUE(restarted.open_all(fiber).ok());
            node.disk().faults().slow_files = {.prefix = "topics/", .delay = milliseconds(500)};
            Group running(env.scheduler);
            running.spawn("test.keeper", [&](Fiber& own) { restarted.run(own); });
            sleep(fiber, seconds(2));
            body(fiber, restarted, running);
            running.cancel_and_join(fiber);
        });
    }

    std::size_t count_left(Fiber& fiber) {
        const std::vector<DirEntry> entries = env.disk.list(fiber, "topics").value();
        return static_cast<std::size_t>(std::ranges::count_if(entries, [&](const DirEntry& entry) {
            return std::ranges::count(leftovers, "topics/" + entry.name) > 0;
        }));
    }
    void sleep(Fiber& fiber, Duration duration) {
        EXPECT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + duration).ok());
    }

    std::vector<std::string> leftovers;
};

TEST_F(ManyLeftoversTest, a_creation_overtakes_them_and_they_still_go) {
    during_sweep([&](Fiber& fiber, TopicKeeper& keeper, Group&) {
        ASSERT_TRUE(metadata->propose(fiber, TopicCreated{"new", 1}).ok());
        ASSERT_TRUE(keeper.wait_done(fiber, metadata->catalog().last_mutation()).ok());
        EXPECT_GT(count_left(fiber), COUNT / 2);
        sleep(fiber, seconds(2) * COUNT);
        EXPECT_EQ(count_left(fiber), 0u);
    });
}

TEST_F(ManyLeftoversTest, a_stop_does_not_wait_for_them) {
    during_sweep([&](Fiber& fiber, TopicKeeper& keeper, Group& running) {
        keeper.stop();
        EXPECT_TRUE(running.join(fiber).ok());
        EXPECT_GT(count_left(fiber), COUNT / 2);
    });
}

TEST_F(TopicKeeperTest, waits_until_a_deletion_is_saved_but_not_until_its_files_are_gone) {
    with_keeper([&](Fiber& fiber, TopicKeeper& keeper) {
        Group running(env.scheduler);
        running.spawn("test.keeper", [&](Fiber& own) { keeper.run(own); });
        const auto carry_out = [&](const MutationBody& body) {
            EXPECT_TRUE(keeper.wait_done(fiber, metadata->propose(fiber, body).value()).ok());
        };
        const auto has_files = [&] { return env.disk.list(fiber, "topics/1").ok(); };
        carry_out(TopicCreated{"old", 1});
        EXPECT_TRUE(env.disk.make_folders(fiber, "topics/1/0").ok());
        node.disk().faults().slow_files = {.prefix = "topics/1", .delay = seconds(1)};
        int try_count = 0;
        before_removal = [&]() -> Result<void> {
            if (++try_count < 3) return make_error(ErrorCode::METADATA_READ_ONLY);
            return {};
        };
        carry_out(TopicDeleted{TopicId(1)});
        EXPECT_EQ(try_count, 3);
        carry_out(TopicCreated{"new", 1});
        EXPECT_TRUE(has_files());
        keeper.stop();
        EXPECT_TRUE(running.join(fiber).ok());
        EXPECT_FALSE(has_files());
    });
}

}  // namespace
}  // namespace mortar::topic_keeper_test
