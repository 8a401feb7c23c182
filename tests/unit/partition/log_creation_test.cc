// A follower whose metadata log is behind its other logs: what it opens, and what it finds on disk after a restart.
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <set>
#include <vector>

#include "core/meta/metadata_format.h"
#include "core/partition/leftovers.h"
#include "core/partition/node_logs.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::log_creation_test {
namespace {

constexpr PartitionKey FIRST_TOPIC{TopicId(1), PartitionIndex(0)};
constexpr PartitionKey ADDED{TopicId(1), PartitionIndex(1)};
constexpr PartitionKey ADDED_DEAD_LETTERS{TopicId(2), PartitionIndex(1)};
constexpr PartitionKey SECOND_TOPIC{TopicId(3), PartitionIndex(1)};
constexpr PartitionKey SECOND_DEAD_LETTERS{TopicId(4), PartitionIndex(0)};

class LogCreation : public sim::SimFixture {
  protected:
    void as_follower(const std::function<void(Fiber&, TopicKeeper&)>& body) {
        run_on(node_, [&](Fiber& fiber) {
            metadata_ = MetadataLog::open(fiber, env_, "metadata", 64).value();
            TopicKeeper keeper(env_, *metadata_, table_);
            ASSERT_TRUE(keeper.open_all(fiber).ok());
            Group running(env_.scheduler);
            running.spawn("test.keeper", [&](Fiber& own) { keeper.run(own); });
            body(fiber, keeper);
            running.cancel_and_join(fiber);
            EXPECT_TRUE(table_.close(fiber).ok());
            EXPECT_TRUE(metadata_->close(fiber).ok());
        });
    }
    void receive(const MutationBody& body) {
        const MutationId next(metadata_->end().last.value + 1);
        const ByteVector record = encode_metadata_record({next, LeaderEpoch(1), 0, body});
        const std::size_t size = parse_metadata_record(record)->record_bytes();
        ASSERT_TRUE(metadata_->append_bytes(ByteSpan(record).first(size)).ok());
    }
    void commit_all() { metadata_->advance_commit(metadata_->end().last); }
    void stall_metadata(Duration time) {
        node_.disk().faults().slow_files = {"metadata", "", world.now() + time};
    }
    void wait(Fiber& fiber, Duration time) {
        ASSERT_TRUE(env_.scheduler.sleep_until(fiber, env_.clock.now() + time).ok());
    }
    void make_directories(Fiber& fiber, const std::vector<PartitionKey>& logs) {
        for (const PartitionKey log : logs)
            ASSERT_TRUE(env_.disk.make_folders(fiber, partition_folder(log)).ok());
    }
    void carry_out_all(Fiber& fiber, TopicKeeper& keeper) {
        commit_all();
        ASSERT_TRUE(keeper.wait_done(fiber, metadata_->catalog().last_mutation()).ok());
    }
    void create_in_format_3(Fiber& fiber, TopicKeeper& keeper) {
        receive(FormatRaised{3});
        receive(TopicCreated{"a", 1});
        carry_out_all(fiber, keeper);
    }
    bool is_open(PartitionKey key) { return table_.find(key) != nullptr; }

    sim::SimNode& node_ = world.add_node("broker");
    Env env_ = node_.env();
    std::unique_ptr<MetadataLog> metadata_;
    PartitionTable table_{env_, LogOptions{}};
};

TEST_F(LogCreation, a_committed_log_opens_only_when_its_creation_is_synced) {
    as_follower([&](Fiber& fiber, TopicKeeper&) {
        const auto check = [&](const MutationBody& creation, PartitionKey log) {
            stall_metadata(seconds(2));
            receive(creation);
            commit_all();
            wait(fiber, seconds(1));
            EXPECT_TRUE(metadata_->is_all_applied());
            EXPECT_FALSE(is_open(log));
            wait(fiber, milliseconds(1100));
            EXPECT_TRUE(is_open(log));
        };
        check(TopicCreated{"a", 1}, FIRST_TOPIC);
        check(LedgerStarted{2}, ledger_log(2));
        receive(FormatRaised{2});
        receive(FormatRaised{3});
        check(PartitionsAdded{TopicId(1), 2}, ADDED);
    });
}

struct NoGroups {
    void end_group(GroupId /*group_id*/) {}
    Result<void> remove_group(Fiber& /*fiber*/, GroupId /*group_id*/) { return {}; }
    void on_partitions_added(GroupId /*group_id*/) {}
    void on_partitions_opened(GroupId /*group_id*/) {}
};

// Only a leader has a delivery. Its followers can commit a creation before it has synced that itself.
TEST_F(LogCreation, a_leader_also_waits_for_its_own_sync) {
    NoGroups groups;
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        keeper.set_delivery(&groups);
        stall_metadata(seconds(2));
        receive(TopicCreated{"a", 1});
        commit_all();
        wait(fiber, seconds(1));
        EXPECT_TRUE(metadata_->is_all_applied());
        EXPECT_EQ(metadata_->flushed(), Sequence(0));
        EXPECT_FALSE(is_open(FIRST_TOPIC));
        wait(fiber, milliseconds(1100));
        EXPECT_TRUE(is_open(FIRST_TOPIC));
    });
}

TEST_F(LogCreation, only_the_synced_part_of_the_tail_opens) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        receive(TopicCreated{"a", 1});
        ASSERT_TRUE(metadata_->make_durable(fiber).ok());
        stall_metadata(seconds(2));
        receive(TopicCreated{"b", 2});
        receive(LedgerStarted{2});
        ASSERT_TRUE(keeper.open_tail(fiber).ok());
        EXPECT_TRUE(is_open(FIRST_TOPIC));
        EXPECT_FALSE(is_open(SECOND_TOPIC));
        EXPECT_FALSE(is_open(ledger_log(2)));

        commit_all();
        ASSERT_TRUE(keeper.wait_done(fiber, metadata_->catalog().last_mutation()).ok());
        EXPECT_TRUE(is_open(SECOND_TOPIC));
        EXPECT_TRUE(is_open(ledger_log(2)));
    });
}

TEST_F(LogCreation, a_truncated_addition_closes_only_its_own_partitions) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        create_in_format_3(fiber, keeper);
        const std::shared_ptr<PartitionLog> first = table_.find(FIRST_TOPIC)->shared_log();
        receive(PartitionsAdded{TopicId(1), 4});
        ASSERT_TRUE(metadata_->make_durable(fiber).ok());
        ASSERT_TRUE(keeper.open_tail(fiber).ok());
        EXPECT_TRUE(is_open(ADDED) && is_open(ADDED_DEAD_LETTERS));
        ASSERT_TRUE(metadata_->cut(fiber, metadata_->commit_seq()).ok());
        EXPECT_FALSE(is_open(ADDED) || is_open(ADDED_DEAD_LETTERS));

        receive(PartitionsAdded{TopicId(1), 2});
        carry_out_all(fiber, keeper);
        EXPECT_EQ(table_.keys(),
                  (std::vector<PartitionKey>{
                      FIRST_TOPIC, ADDED, {TopicId(2), {}}, ADDED_DEAD_LETTERS, ledger_log(1)}));
        EXPECT_EQ(table_.find(FIRST_TOPIC)->shared_log(), first);
    });
}

TEST_F(LogCreation, a_snapshot_adds_partitions_and_keeps_the_others) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        create_in_format_3(fiber, keeper);
        const std::shared_ptr<PartitionLog> first = table_.find(FIRST_TOPIC)->shared_log();
        Catalog later = metadata_->catalog();
        later.apply({MutationId(3), LeaderEpoch(1), 0, PartitionsAdded{TopicId(1), 2}});
        ASSERT_TRUE(metadata_->install_snapshot(fiber, encode_metadata_snapshot(later)).ok());
        carry_out_all(fiber, keeper);
        EXPECT_EQ(metadata_->catalog().topics(), later.topics());
        EXPECT_TRUE(is_open(ADDED) && is_open(ADDED_DEAD_LETTERS));
        EXPECT_EQ(table_.find(FIRST_TOPIC)->shared_log(), first);
    });
}

TEST_F(LogCreation, a_topic_can_be_deleted_while_its_added_partitions_open) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        create_in_format_3(fiber, keeper);
        receive(PartitionsAdded{TopicId(1), 64});
        commit_all();
        while (!is_open(ADDED_DEAD_LETTERS))
            wait(fiber, microseconds(1));
        EXPECT_FALSE(is_open(ADDED));
        receive(TopicDeleted{TopicId(1)});
        carry_out_all(fiber, keeper);
        EXPECT_EQ(table_.keys(), std::vector{ledger_log(1)});
        EXPECT_EQ(table_.opened_count(), 1u);
    });
}

TEST_F(LogCreation, a_partition_whose_addition_is_lost_is_an_orphan) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        create_in_format_3(fiber, keeper);
        receive(PartitionsAdded{TopicId(1), 2});
        ASSERT_TRUE(metadata_->make_durable(fiber).ok());
        ASSERT_TRUE(keeper.open_tail(fiber).ok());
        make_directories(fiber, {FIRST_TOPIC, ADDED});
        const std::vector journaled{FIRST_TOPIC, ADDED_DEAD_LETTERS};
        EXPECT_TRUE(find_orphan_logs(fiber, env_, *metadata_, journaled).value().empty());
        ASSERT_TRUE(metadata_->cut(fiber, metadata_->commit_seq()).ok());
        EXPECT_EQ(find_orphan_logs(fiber, env_, *metadata_, journaled).value(),
                  (std::set{ADDED, ADDED_DEAD_LETTERS}));
    });
}

TEST_F(LogCreation, orphans_are_the_logs_on_disk_that_were_never_created) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        receive(TopicCreated{"a", 1});
        receive(TopicDeleted{FIRST_TOPIC.topic_id});
        receive(LedgerStarted{2});
        receive(LedgerEnded{1});
        commit_all();
        ASSERT_TRUE(keeper.wait_done(fiber, metadata_->catalog().last_mutation()).ok());
        make_directories(fiber, {FIRST_TOPIC, SECOND_TOPIC, SECOND_DEAD_LETTERS, ledger_log(1),
                                 ledger_log(2), ledger_log(3)});
        EXPECT_EQ(find_orphan_logs(fiber, env_, *metadata_).value(),
                  (std::set{SECOND_TOPIC, SECOND_DEAD_LETTERS, ledger_log(3)}));

        receive(TopicCreated{"b", 2});
        receive(LedgerStarted{3});
        EXPECT_TRUE(find_orphan_logs(fiber, env_, *metadata_).value().empty());
    });
}

TEST_F(LogCreation, a_log_that_only_the_journal_holds_is_an_orphan_until_it_is_created) {
    as_follower([&](Fiber& fiber, TopicKeeper&) {
        const std::vector journaled{FIRST_TOPIC, SECOND_TOPIC, ledger_log(1), ledger_log(2)};
        receive(TopicCreated{"a", 1});
        commit_all();
        EXPECT_EQ(find_orphan_logs(fiber, env_, *metadata_, journaled).value(),
                  (std::set{SECOND_TOPIC, ledger_log(2)}));

        receive(TopicCreated{"b", 2});
        receive(LedgerStarted{2});
        EXPECT_TRUE(find_orphan_logs(fiber, env_, *metadata_, journaled).value().empty());
    });
}

TEST_F(LogCreation, an_orphan_counts_until_it_opens_or_the_metadata_is_known_to_be_complete) {
    as_follower([&](Fiber& fiber, TopicKeeper& keeper) {
        NodeLogs logs(*metadata_, table_, keeper);
        std::vector<PartitionKey> known;
        logs.set_orphans({FIRST_TOPIC, SECOND_TOPIC},
                         [&known](Fiber&, PartitionKey key) { known.push_back(key); });
        receive(TopicCreated{"a", 1});
        commit_all();
        EXPECT_EQ(logs.orphans(), (std::vector{FIRST_TOPIC, SECOND_TOPIC}));
        ASSERT_TRUE(keeper.wait_done(fiber, metadata_->catalog().last_mutation()).ok());
        EXPECT_EQ(logs.orphans(), std::vector{SECOND_TOPIC});
        EXPECT_TRUE(known.empty());
        ASSERT_TRUE(logs.wait_for_catalog(fiber).ok());
        EXPECT_TRUE(logs.orphans().empty());
        EXPECT_EQ(known, (std::vector{FIRST_TOPIC, SECOND_TOPIC}));
    });
}

}  // namespace
}  // namespace mortar::log_creation_test
