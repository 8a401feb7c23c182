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
