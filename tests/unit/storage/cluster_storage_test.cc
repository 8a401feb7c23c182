// Three whole brokers in a simulated world: retention, and a node whose disk is full, failing or slow.
#include <gtest/gtest.h>

#include "core/client/producer.h"
#include "tests/unit/cluster_world.h"

namespace mortar::cluster_storage_test {
namespace {

using testing::NODES;

class ClusterStorage : public testing::ClusterWorld {
  protected:
    ClusterStorage() {
        as_client([](Fiber& fiber, const client::ClientEnv& env, client::Link& link) {
            ASSERT_TRUE(client::create_topic(fiber, env, link, "orders", 1, NEVER).ok());
        });
    }
    ~ClusterStorage() override { app.kill(); }

    static client::LinkOptions link_options() {
        client::LinkOptions options;
        for (std::size_t i = 0; i < NODES; ++i)
            options.addresses.push_back(name(i) + ":7188");
        options.token = testing::TOKEN;
        return options;
    }
    void as_client(
        const std::function<void(Fiber&, const client::ClientEnv&, client::Link&)>& body) {
        bool has_ended = false;
        app.scheduler().spawn("test", [&](Fiber& fiber) {
            client::Link link(client::client_env(app.env()), link_options());
            link.start();
            body(fiber, client::client_env(app.env()), link);
            link.close(fiber);
            has_ended = true;
        });
        ASSERT_TRUE(run_until([&] { return has_ended; }, seconds(20)));
    }
    void publish(int count, std::size_t bytes = 10'000) {
        as_client([&](Fiber& fiber, const client::ClientEnv& env, client::Link&) {
            client::ProducerOptions options;
            options.delivery_timeout = seconds(15);
            client::Producer producer(env, link_options(), options);
            producer.start();
            for (int i = 0; i < count; ++i)
                EXPECT_TRUE(producer.publish(fiber, "orders", "", std::string(bytes, 'x')).ok());
            producer.close(fiber);
        });
    }
    wire::ManageResult manage(const wire::Manage& request) {
        wire::ManageResult result;
        as_client([&](Fiber& fiber, const client::ClientEnv& env, client::Link& link) {
            const auto managed = client::manage(fiber, env, link, "orders", request, NEVER);
            ASSERT_TRUE(managed.ok()) << managed.error().to_string();
            result = *managed;
        });
        return result;
    }
    wire::ManageResult purge() { return manage({wire::ManageAction::PURGE}); }
    TopicStatus orders(std::size_t i) const { return brokers[i]->topic("orders").value(); }
    bool has_segments(std::size_t i) const {
        return std::ranges::any_of(nodes[i]->disk().cached_names("topics/1/0"),
                                   [](const std::string& file) { return file.ends_with(".seg"); });
    }
    bool leads(std::uint16_t i) const { return leader_of(2) == NodeId(i); }
    void expect_handover_until_it_is_well() {
        ASSERT_TRUE(run_until([&] { return leads(1); }, seconds(20)));
        publish(3);
        EXPECT_FALSE(run_until([&] { return !leads(1); }, seconds(90)));
        nodes[0]->disk().faults() = {};
        EXPECT_TRUE(run_until([&] { return leads(0); }, seconds(90)));
        publish(3);
    }

    sim::SimNode& app = world.add_node("app");
};

TEST_F(ClusterStorage, a_leader_with_a_full_disk_hands_over) {
    nodes[0]->disk().faults().capacity_bytes = nodes[0]->disk().used_bytes() + (1u << 20);
    expect_handover_until_it_is_well();
}

TEST_F(ClusterStorage, a_leader_with_a_failing_disk_hands_over) {
    nodes[0]->disk().faults().sync_error_per_mille = 1000;
    expect_handover_until_it_is_well();
}

TEST_F(ClusterStorage, a_leader_with_a_slow_disk_hands_over) {
    nodes[0]->disk().faults().slow_factor = 5000;
    expect_handover_until_it_is_well();
}

TEST_F(ClusterStorage, a_purge_frees_disks_that_have_no_byte_left) {
    publish(100);
    world.run_for(seconds(35));
    for (sim::SimNode* node : nodes)
        node->disk().faults().capacity_bytes = node->disk().used_bytes();
    world.run_for(seconds(2));
    EXPECT_EQ(purge().removed_count, 100u);
    for (std::size_t i = 0; i < NODES; ++i)
        EXPECT_TRUE(run_until([&] { return !has_segments(i); }, seconds(20))) << i;
}

TEST_F(ClusterStorage, a_follower_that_was_away_catches_up_across_a_trim) {
    publish(3);
    kill(1);
    publish(7);
    EXPECT_EQ(purge().removed_count, 10u);
    ASSERT_TRUE(run_until([&] { return orders(0).size_bytes == 0; }, seconds(10)));
    publish(2);
    restart(1);
    ASSERT_TRUE(run_until([&] { return count_lines("log_start_adopted") == 1; }, seconds(20)));
    world.run_for(seconds(2));
    kill(0);
    publish(1);
    const std::size_t leader = leader_of(2).value().value;
    EXPECT_EQ(orders(leader).partitions[0].first_seq, Sequence(11));
    EXPECT_EQ(orders(leader).partitions[0].last_seq, Sequence(13));
}

TEST_F(ClusterStorage, a_jump_of_the_wall_clock_removes_nothing_early) {
    manage({wire::ManageAction::ALTER, wire::ALTER_MAX_AGE, {.max_age_ms = 60'000}});
    publish(5);
    for (sim::SimNode* node : nodes)
        node->clock().set_wall_offset(seconds(std::int64_t{365} * 24 * 3600));
    EXPECT_FALSE(run_until([&] { return orders(0).removed > 0; }, seconds(59)));
    EXPECT_TRUE(run_until([&] { return orders(0).removed == 5; }, seconds(15)));
}

TEST_F(ClusterStorage, a_partition_whose_files_disappear_raises_an_alarm_and_is_repaired) {
    publish(5);
    world.run_for(seconds(35));
    bool is_removed = false;
    nodes[0]->scheduler().spawn("test.remove", [&](Fiber& fiber) {
        for (const std::string& path : nodes[0]->disk().durable_files("topics/1/0"))
            EXPECT_TRUE(nodes[0]->disk().remove(fiber, path).ok());
        is_removed = true;
    });
    ASSERT_TRUE(run_until([&] { return is_removed; }, seconds(1)));
    kill(0);
    restart(0);
    ASSERT_TRUE(run_until([&] { return count_lines("log_repaired") == 1; }, seconds(20)));
    EXPECT_GE(count_lines("log_damaged"), 1u);
    EXPECT_TRUE(has_segments(0));
}

}  // namespace
}  // namespace mortar::cluster_storage_test
