// Which node leads when some nodes cannot use the object store.
#include "core/tier/need_list.h"
#include "tests/unit/tier/tier_cluster.h"

namespace mortar::tier_test {
namespace {

class StoreAccess : public TierTest {
  protected:
    void SetUp() override {
        begin();
        cluster.publish(200);
        ASSERT_TRUE(cluster.drain());
        world.run_for(seconds(10));
        ASSERT_EQ(cluster.leader(), 0u);
    }
    void set_outage(std::size_t node, sim::StoreOutage outage) {
        cluster.nodes[node]->store()->set_outage(outage);
    }
    LeaderEpoch term() { return cluster.brokers[cluster.leader()]->office_held()->leader_epoch; }
};

TEST_F(StoreAccess, a_leader_that_alone_lacks_it_hands_over_until_it_is_back) {
    for (const sim::StoreOutage outage :
         {sim::StoreOutage::DENIES, sim::StoreOutage::REFUSES, sim::StoreOutage::HANGS}) {
        set_outage(0, outage);
        set_outage(1, outage);
        ASSERT_TRUE(run_until([&] { return cluster.leader() == 2; }, seconds(10)));
        const LeaderEpoch taken_over = term();
        const Sequence freed = cluster.tier().local_after;
        cluster.publish(200);
        EXPECT_TRUE(run_until(
            [&] { return cluster.tier().uploaded_through.value == cluster.published[0]; }));
        cluster.expect_readable();
        // Both others have priority.
        world.run_for(PREFERRED_LEADER_WAIT * 2);
        EXPECT_EQ(term(), taken_over);
        EXPECT_EQ(cluster.tier().local_after, freed) << "one node is no majority";
        cluster.set_outage(sim::StoreOutage::NONE);
        ASSERT_TRUE(run_until([&] { return cluster.leader() == 0; }));
        EXPECT_TRUE(cluster.drain());
        world.run_for(seconds(10));
    }
    EXPECT_EQ(count_lines("leader_lacks_object_store"), 3);
}

TEST_F(StoreAccess, a_leader_that_cannot_write_hands_over_to_a_node_that_can) {
    cluster.nodes[0]->store()->set_read_only(true);
    cluster.nodes[1]->store()->set_read_only(true);
    cluster.publish(200);
    ASSERT_TRUE(run_until([&] { return cluster.leader() != 0; }, seconds(20)));
    EXPECT_EQ(cluster.leader(), 2u);
    const LeaderEpoch taken_over = term();
    EXPECT_TRUE(cluster.drain());
    // Both others have priority.
    world.run_for(PREFERRED_LEADER_WAIT * 2);
    EXPECT_EQ(term(), taken_over);
    cluster.nodes[0]->store()->set_read_only(false);
    cluster.nodes[1]->store()->set_read_only(false);
    ASSERT_TRUE(run_until([&] { return cluster.leader() == 0; }));
    world.run_for(seconds(10));
    for (const auto& [name, object] : bucket->objects())
        EXPECT_FALSE(name.starts_with(WRITE_PROBE_PREFIX)) << name;
    cluster.expect_readable();
}

TEST_F(StoreAccess, a_full_store_moves_nothing) {
    const LeaderEpoch before = term();
    for (std::int64_t i = 1; i <= 8; ++i) {
        bucket->is_full = true;
        cluster.publish(200);
        world.run_for(milliseconds(2130 * i));
        bucket->is_full = false;
        ASSERT_TRUE(cluster.drain());
        world.run_for(milliseconds(1730 * i));
    }
    EXPECT_EQ(term(), before);
}

TEST_F(StoreAccess, a_leader_without_the_right_store_hands_over) {
    const auto other = std::make_shared<sim::SimBucket>();
    for (const auto& wrong : {other, decltype(other)()}) {
        for (std::size_t node = 0; node < 3; ++node)
            cluster.kill(node);
        cluster.set_bucket(0, wrong);
        cluster.start_all();
        ASSERT_EQ(cluster.leader(), 0u);
        cluster.publish(200);
        EXPECT_TRUE(cluster.drain());
        EXPECT_EQ(cluster.leader(), 1u);
        cluster.expect_readable();
    }
}

TEST_F(StoreAccess, an_outage_for_all_nodes_moves_nothing) {
    const LeaderEpoch before = term();
    for (const sim::StoreOutage outage : {sim::StoreOutage::REFUSES, sim::StoreOutage::HANGS}) {
        // The nodes notice its start and its end at different times.
        for (std::int64_t i = 1; i <= 12; ++i) {
            cluster.set_outage(outage);
            world.run_for(milliseconds(1130 * i));
            cluster.set_outage(sim::StoreOutage::NONE);
            world.run_for(milliseconds(730 * i));
        }
    }
    EXPECT_EQ(term(), before);
}

}  // namespace
}  // namespace mortar::tier_test
