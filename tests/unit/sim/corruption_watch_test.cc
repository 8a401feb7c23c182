#include "sim/state/corruption_watch.h"

#include "sim/acceptance/test_client.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/disk_checkers.h"
#include "sim/checkers/synced_copies.h"
#include "sim/image/metadata_reader.h"
#include "sim/observe/durable_ledger.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::corruption_watch_test {
namespace {

// The victim has synced three messages.
class CorruptDisk : public ClusterFixture {
  protected:
    void SetUp() override {
        ASSERT_TRUE(start_brokers().ok());
        TestClient producer(cluster);
        log = producer.create_topic("t").value();
        ASSERT_TRUE(producer.publish(log, 3).ok());
        ASSERT_TRUE(cluster.await("a sync", seconds(30), [this] { return counts_for(3); }).ok());
        last_mutation = read_created_logs(victim.durable_image()).last_mutation;
    }

    void destroy(const std::string& directory) {
        for (const std::string& path : victim.node().disk().durable_files(directory)) {
            victim.node().disk().shorten(path, 0);
            watch.on_corrupted(victim, path);
        }
    }
    bool counts_for(std::uint64_t sequence) {
        DurableLogs logs(state.view.durable);
        return SyncedCopies(state.view, logs)
            .has_synced(victim.index(), log, Sequence(sequence), DurableLogs::Read::FROM_START);
    }
    void expect_exact_counts() {
        EXPECT_TRUE(counts_for(3));
        EXPECT_FALSE(counts_for(4));
        EXPECT_TRUE(has_synced_mutation(state.view, victim.index(), last_mutation));
        EXPECT_FALSE(has_synced_mutation(state.view, victim.index(), last_mutation.next()));
    }
    void wipe() {
        Site::power_off(victim);
        watch.before_wipe(victim);
        victim.node().disk().wipe();
    }

    CorruptionWatch watch{state};
    BrokerNode& victim = *state.brokers[2];
    PartitionKey log;
    MutationId last_mutation;
};

TEST_F(CorruptDisk, counts_for_what_it_had_synced_also_once_it_is_replaced) {
    for (const char* directory : {"topics", "journal", "metadata"})
        destroy(directory);
    expect_exact_counts();
    wipe();
    expect_exact_counts();
}

TEST_F(CorruptDisk, excuses_no_alarm_about_its_replacement) {
    const auto checker = make_alarm_checker(state.view, state.violations);
    destroy("metadata");
    checker->on_alarm(victim.index(), Alarm::METADATA_QUARANTINED, "runbook=RB-2");
    ASSERT_EQ(broken(), "");
    wipe();
    checker->on_alarm(victim.index(), Alarm::METADATA_QUARANTINED, "runbook=RB-2");
    EXPECT_EQ(broken(), "a broker reports damage only when its disk has lost what was synced");
}

TEST_F(CorruptDisk, excuses_no_early_removal_of_an_intact_segment) {
    const auto checker = make_order_checker(state.view, state.violations);
    destroy("metadata");
    checker->on_rot(victim.index());
    const std::string path = partition_folder(log.topic_id.value, 0) + "/00000000000000000001.seg";
    checker->on_disk(victim, {1, DiskOp::REMOVE, path, {}, {}, 0, 0});
    EXPECT_EQ(broken(), "T3: the start file is durable before a segment is removed");
}

TEST_F(CorruptDisk, does_not_count_for_a_ledger_entry_that_it_never_had) {
    for (const auto& broker : state.brokers)
        watch.on_corrupted(*broker, "topics/65535/1/start.mqs");
    EXPECT_FALSE(DurableLedger(state.view).is_on_majority(1, {}));
}

}  // namespace
}  // namespace mortar::sim::corruption_watch_test
