#include "sim/observe/trim_watch.h"

#include "sim/acceptance/test_client.h"
#include "sim/checkers/retention_checker.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::trim_watch_test {
namespace {

using TrimObserver = ClusterFixture;

TEST_F(TrimObserver, sees_a_trim_whose_topic_is_deleted_before_the_next_look) {
    ASSERT_TRUE(start_brokers().ok());
    // Only metadata writes are passed on, as if no broker wrote the log's new start before the deletion.
    for (const auto& broker : state.brokers) {
        broker->node().disk().set_operation_hook(
            [this, &broker](OperationPoint point, const DiskOperation& done) {
                if (point == OperationPoint::AFTER && done.op == DiskOp::WRITE &&
                    done.path.starts_with("metadata/"))
                    state.trims.on_written(*broker, done.path);
            });
    }
    TestClient admin(cluster);
    const PartitionKey log = admin.create_topic("t").value();
    ASSERT_TRUE(admin.publish(log, 3).ok());
    ASSERT_TRUE(admin.purge("t", true).ok());
    ASSERT_TRUE(admin.publish(log).ok());
    EXPECT_FALSE(state.trims.is_deleted(log.topic_id));
    ASSERT_TRUE(cluster.delete_topic("t").ok());
    for (const auto& broker : state.brokers)
        ASSERT_TRUE(
            cluster.await("the deletion", seconds(30), [&] { return broker->has_deleted(log); })
                .ok());

    EXPECT_TRUE(state.trims.is_deleted(log.topic_id));
    RetentionChecker checker(state.view, state.world, state.violations);
    checker.on_log_trimmed(0, log, Sequence(3));
    ASSERT_EQ(broken(), "");
    checker.on_log_trimmed(0, log, Sequence(4));
    EXPECT_EQ(broken(), "a broker removes records only after that is committed");
}

TEST_F(TrimObserver, counts_a_segment_with_its_old_size_just_after_a_split) {
    BrokerNode& leader = *start_brokers().value();
    leader.node().disk().set_operation_hook([&](OperationPoint point, const DiskOperation& done) {
        if (point == OperationPoint::AFTER && done.op == DiskOp::WRITE)
            state.trims.on_written(leader, done.path);
    });
    TestClient admin(cluster);
    const PartitionKey log = admin.create_topic("t", 2).value();
    ASSERT_TRUE(admin.publish(log, 10, 1000).ok());
    state.trims.note_offices();
    const auto kept_bytes = [&] { return state.trims.kept_bytes(sibling(log, 1), Sequence(0)); };
    const auto stored = [&] { return leader.broker()->partition_log(log); };
    cluster.wait(seconds(2));
    const std::uint64_t whole_bytes = stored()->extents().front().size_bytes;

    ASSERT_TRUE(admin
                    .manage("t", {.action = wire::ManageAction::PURGE,
                                  .through = {Sequence(8), Sequence(0)}})
                    .ok());
    ASSERT_TRUE(
        cluster
            .await("a split", seconds(30), [&] { return stored()->trimmed().last == Sequence(8); })
            .ok());
    ASSERT_LT(stored()->extents().front().size_bytes, whole_bytes);
    const std::uint64_t just_after = kept_bytes();
    cluster.wait(seconds(1));
    EXPECT_EQ(just_after - kept_bytes(), whole_bytes - stored()->extents().front().size_bytes);
}

}  // namespace
}  // namespace mortar::sim::trim_watch_test
