// What the leader makes sure of before records leave the disks: a claim that covers their object, and the object itself.
#include "tests/unit/tier/tier_cluster.h"

namespace mortar::tier_test {

class Confirm : public TierTest {
  protected:
    Confirm() : TierTest(1) {}

    std::string report() { return cluster.status().leader->missing_object; }
    std::uint64_t request_count(StoreRequest kind) {
        return cluster.status().traffic.requests[static_cast<std::size_t>(kind)].count;
    }
    void restart() {
        cluster.kill(0);
        cluster.start(0);
    }
    // All of its records stay on the disks.
    void upload(std::size_t count) {
        begin({{SETTING_REMOTE_ENABLE, "true"}});
        cluster.publish(count);
        world.run_for(seconds(5));
    }
};

TEST_F(Confirm, an_object_that_is_lost_before_its_records_leave_the_disks_is_uploaded_again) {
    upload(600);
    const std::string lost = objects().at(3).text();
    const sim::ObjectBytes bytes = bucket->find(lost)->written;
    bucket->remove(lost);
    ASSERT_TRUE(run_until([&] { return bucket->find(lost) != nullptr; }));
    EXPECT_EQ(*bucket->find(lost)->written, *bytes);
    EXPECT_TRUE(run_until([&] { return report().empty(); }));
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    ASSERT_TRUE(cluster.drain());
    cluster.expect_readable();
}

TEST_F(Confirm, an_object_is_looked_up_again_if_its_records_leave_the_disks_much_later) {
    cluster.adjust = [](BrokerOptions& options) { options.tier.sweep_interval = seconds(3600); };
    upload(600);
    world.run_for(OWNERSHIP_INTERVAL * 10);
    const std::string lost = objects().at(3).text();
    bucket->remove(lost);
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    ASSERT_TRUE(cluster.drain());
    EXPECT_NE(bucket->find(lost), nullptr);
    cluster.expect_readable();
}

TEST_F(Confirm, a_name_never_gets_other_bytes) {
    upload(600);
    const ObjectName lost = objects().at(3);
    const sim::ObjectBytes bytes = bucket->find(lost.text())->written;
    bucket->remove(lost.text());
    cluster.adjust = [](BrokerOptions& options) { options.tier.block_bytes *= 4; };
    restart();
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    world.run_for(seconds(30));
    EXPECT_EQ(bucket->find(lost.text()), nullptr);
    EXPECT_EQ(cluster.tier().local_after.next(), lost.first);
    cluster.expect_readable();
    bucket->put(lost.text(), bytes);
    EXPECT_TRUE(cluster.drain());
}

TEST_F(Confirm, the_rest_of_a_lost_object_stays_on_the_disks_until_the_loss_is_accepted) {
    upload(600);
    const ObjectName lost = objects().at(3);
    cluster.purge({lost.first.plus(20)});
    bucket->remove(lost.text());
    restart();
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    cluster.publish(200);
    world.run_for(seconds(30));
    EXPECT_EQ(cluster.tier().uploaded_through.value, 800U);
    EXPECT_LT(cluster.tier().local_after, lost.first);
    EXPECT_NE(report().find(lost.text()), std::string::npos);
    EXPECT_NE(report().find("adopt-objects"), std::string::npos);
    cluster.expect_readable(cluster.trimmed());
    ASSERT_TRUE(cluster.manage({wire::ManageAction::ADOPT_OBJECTS}).ok());
    EXPECT_TRUE(cluster.drain());
    EXPECT_EQ(report().find("adopt-objects"), std::string::npos);
}

TEST_F(Confirm, a_claim_that_could_not_be_written_does_not_make_the_store_outdated) {
    begin();
    cluster.publish(200);
    ASSERT_TRUE(cluster.drain());
    bucket->remove(objects().back().text());
    const StoreOwnership before = cluster.catalog().store();
    restart();
    for (int ms = 0; ms < 10'000 && cluster.catalog().store().claims == before.claims; ++ms)
        world.run_for(milliseconds(1));
    cluster.set_outage(sim::StoreOutage::REFUSES);
    world.run_for(seconds(2));
    ASSERT_EQ(bucket->find(claim_name(before.owner, cluster.catalog().store().claims.back())),
              nullptr);
    cluster.set_outage(sim::StoreOutage::NONE);
    cluster.publish(200);
    EXPECT_TRUE(cluster.drain());
    EXPECT_EQ(count_lines("object_store_outdated"), 0);
}

TEST_F(Confirm, a_new_leader_lists_the_objects_of_a_long_local_log) {
    upload(3000);
    ASSERT_GT(objects().size(), 40U);
    restart();
    ASSERT_TRUE(cluster.configure(tiered()).ok());
    ASSERT_TRUE(cluster.drain());
    EXPECT_LT(request_count(StoreRequest::LIST) + request_count(StoreRequest::GET), 30U);
}

TEST_F(Confirm, claims_keep_the_puts_below_fifty_for_thirty_two_objects) {
    cluster.adjust = [](BrokerOptions& options) { options.tier.ownership_interval = seconds(60); };
    begin();
    for (const Duration spacing : {milliseconds(100), milliseconds(5000)}) {
        const std::uint64_t put_count = request_count(StoreRequest::PUT);
        const std::size_t object_count = objects().size();
        for (int i = 0; i < 64; ++i) {
            cluster.publish(64);
            world.run_for(spacing);
            EXPECT_LT(cluster.published[0] - cluster.tier().local_after.value, 64U * 12);
        }
        EXPECT_LT((request_count(StoreRequest::PUT) - put_count) * 32,
                  (objects().size() - object_count) * 50);
    }
}

TEST_F(Confirm, a_full_disk_does_not_wait_for_more_objects_to_share_a_claim) {
    cluster.adjust = [](BrokerOptions& options) {
        options.tier.ownership_interval = seconds(3600);
    };
    begin();
    bool is_waiting = false;
    for (int i = 0; i < 20 && !is_waiting; ++i) {
        cluster.publish(10);
        is_waiting = !cluster.drain();
    }
    ASSERT_TRUE(is_waiting);
    ASSERT_EQ(cluster.tier().uploaded_through.value, cluster.published[0]);
    sim::SimDisk& disk = cluster.nodes[0]->disk();
    disk.faults().capacity_bytes = disk.used_bytes() + (4U << 20);
    EXPECT_TRUE(cluster.drain());
}

}  // namespace mortar::tier_test
