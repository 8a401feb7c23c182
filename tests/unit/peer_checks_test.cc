// What nodes notice about each other: an old disk image, and settings that differ.
#include "tests/unit/cluster_app.h"

namespace mortar::peer_checks_test {
namespace {

class PeerChecks : public testing::ClusterApp {
  protected:
    sim::DiskState copy_disk(std::size_t node) {
        sim::DiskState copy = nodes.at(node)->disk().image();
        copy.close_all();
        return copy;
    }
    bool is_healthy() {
        return run_until(
            [this] {
                return std::ranges::all_of(brokers, [](const auto& broker) {
                    return broker->node_status().health == HealthStatus::HEALTHY;
                });
            },
            seconds(30));
    }
};

// Only nodes 0 and 1 have the message. Node 1 forgets it, and node 0 is away: nodes 1 and 2 must not elect a leader.
TEST_F(PeerChecks, a_node_on_an_old_image_does_not_vote_away_an_acknowledged_message) {
    run(1, [&] { pause(seconds(5)); });
    const sim::DiskState old_image = copy_disk(1);
    world.run_for(seconds(10));
    kill(2);
    run(1, [&] { publish({"acknowledged"}); });
    kill(0);
    kill(1);
    nodes[1]->disk().restore(old_image);
    restart(1);
    // Alone, its counter must not overtake what node 2 has heard.
    world.run_for(seconds(60));
    restart(2);
    world.run_for(seconds(10));
    EXPECT_TRUE(ended[1].is(ErrorCode::OUTDATED_DISK));
    kill(1);
    restart(1);
    world.run_for(seconds(10));
    EXPECT_TRUE(brokers[1]->replica_status().is_blank);
    EXPECT_FALSE(leader_of(2).has_value());
    restart(0);
    run(1, [&] { EXPECT_EQ(read_values({}), Values{"acknowledged"}); });
    EXPECT_TRUE(is_healthy());
    EXPECT_EQ(count_lines("disk_outdated"), 1u);
}

TEST_F(PeerChecks, copies_of_a_stopped_cluster_and_a_lost_stamp_file_raise_no_alarm) {
    run(1, [&] { publish({"before"}); });
    world.run_for(seconds(10));
    std::vector<sim::DiskState> images;
    for (std::size_t i = 0; i < testing::NODES; ++i) {
        kill(i);
        images.push_back(copy_disk(i));
        restart(i);
    }
    world.run_for(seconds(30));
    images[1].remove(images[1].find("replica").value_or(sim::NO_INODE), "stamps");
    for (std::size_t i = 0; i < testing::NODES; ++i) {
        kill(i);
        nodes.at(i)->disk().restore(images[i]);
        restart(i);
    }
    EXPECT_TRUE(is_healthy());
    EXPECT_EQ(count_lines("disk_outdated"), 0u);
}

TEST_F(PeerChecks, nodes_with_different_priorities_warn_and_keep_one_leader) {
    configure = [](std::size_t node, Config& config) {
        std::rotate(config.leader_priority.begin(),
                    config.leader_priority.begin() +
                        static_cast<std::ptrdiff_t>((node + 1) % testing::NODES),
                    config.leader_priority.end());
    };
    for (std::size_t i = 0; i < testing::NODES; ++i) {
        kill(i);
        restart(i);
    }
    ASSERT_TRUE(is_healthy());
    const LeaderEpoch first = brokers[0]->replica_status().leader_epoch;
    world.run_for(seconds(100));
    EXPECT_EQ(brokers[0]->replica_status().leader_epoch, first);
    EXPECT_EQ(count_lines("key=leader_priority"), 6u);
}

}  // namespace
}  // namespace mortar::peer_checks_test
