#include "core/partition/node_storage.h"

#include <gtest/gtest.h>

#include "core/meta/metadata_format.h"
#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/replica/sole_node.h"

namespace mortar::node_storage_test {
namespace {

constexpr NodeId SELF(1);
constexpr PartitionKey ORPHAN{TopicId(1), PartitionIndex(0)};

class StorageRecovery : public sim::SimFixture {
  protected:
    // Recovers the data directory, runs the body if that succeeds, and closes it again.
    Result<void> with_storage(std::uint16_t member_count,
                              const std::function<void(Fiber&, NodeStorage&)>& body) {
        Result<void> result;
        run_on(node_, [&](Fiber& fiber) {
            NodeStorage storage(env_, {SELF, member_count, 64});
            result = storage.open_metadata(fiber);
            if (result.ok()) result = storage.open_partitions(fiber, commits_);
            if (result.ok()) body(fiber, storage);
            EXPECT_TRUE(storage.close(fiber).ok());
        });
        return result;
    }
    static void append_mutation(Fiber& fiber, NodeStorage& storage) {
        const ByteVector record =
            encode_metadata_record({MutationId(1), LeaderEpoch(1), 0, TopicCreated{"orders", 1}});
        const std::size_t size = parse_metadata_record(record)->record_bytes();
        ASSERT_TRUE(storage.metadata()->append_bytes(ByteSpan(record).first(size)).ok());
        ASSERT_TRUE(storage.metadata()->make_durable(fiber).ok());
    }

    sim::SimNode& node_ = world.add_node("broker");
    Env env_ = node_.env();
    SoleNode commits_;
};

TEST_F(StorageRecovery, metadata_without_an_epoch_stops_a_single_node_but_not_a_cluster_node) {
    ASSERT_TRUE(with_storage(3, append_mutation).ok());
    const auto expect_blank = [](Fiber&, NodeStorage& storage) {
        EXPECT_TRUE(storage.promises()->is_blank());
    };
    EXPECT_TRUE(with_storage(1, expect_blank).is(ErrorCode::DAMAGED));
    EXPECT_TRUE(with_storage(3, expect_blank).ok());
}

TEST_F(StorageRecovery, orphan_logs_are_reported_once_the_vote_of_the_node_counts) {
    run_on(node_, [&](Fiber& fiber) {
        ASSERT_TRUE(env_.disk.make_folders(fiber, partition_folder(ORPHAN)).ok());
    });
    const auto while_blank = [](Fiber& fiber, NodeStorage& storage) {
        EXPECT_TRUE(storage.logs()->orphans().empty());
        ASSERT_TRUE(storage.promises()->promise(fiber, LeaderEpoch(1), NodeId(2)).ok());
        ASSERT_TRUE(storage.promises()->install(fiber, LeaderEpoch(1), {std::byte{1}}).ok());
    };
    ASSERT_TRUE(with_storage(3, while_blank).ok());
    const auto once_installed = [](Fiber&, NodeStorage& storage) {
        EXPECT_EQ(storage.logs()->orphans(), std::vector<PartitionKey>{ORPHAN});
    };
    EXPECT_TRUE(with_storage(3, once_installed).ok());
}

}  // namespace
}  // namespace mortar::node_storage_test
