// Runs in which the members change, and the majorities that the checkers count in them.
#include <gtest/gtest.h>

#include "core/replica/promise.h"
#include "sim/base/script_names.h"
#include "sim/checkers/member_checker.h"
#include "sim/run/run.h"

namespace mortar::sim {
namespace {

class VoterHistoryTest : public ::testing::Test {
  protected:
    static constexpr std::size_t BROKER_COUNT = 4;

    void install(std::size_t broker, std::uint64_t epoch, std::uint16_t voter_count) {
        Promise state;
        state.node_id = state.promised_to = NodeId(static_cast<std::uint16_t>(broker + 1));
        state.cluster_id[0] = std::byte{1};
        state.promised_epoch = state.installed_epoch = LeaderEpoch(epoch);
        state.membership = ClusterMembership{.version = voter_count};
        for (std::uint16_t id = 1; id <= BROKER_COUNT; ++id) {
            state.membership->members.push_back({NodeId(id), "n" + std::to_string(id) + ":1",
                                                 static_cast<std::uint8_t>(id), id <= voter_count});
        }
        files_.at(broker) = encode_promise(state);
        ++stamp_;
        history_.look();
    }
    std::vector<Image> images() {
        std::vector<Image> all(BROKER_COUNT);
        for (std::size_t i = 0; i < BROKER_COUNT; ++i) {
            all[i].read = [this, i](const std::string&, std::uint64_t, std::uint64_t) {
                return files_.at(i);
            };
            all[i].stamp = [this](const std::string&) { return stamp_; };
        }
        return all;
    }

    std::array<ByteVector, BROKER_COUNT> files_;
    std::uint64_t stamp_ = 0;
    VoterHistory history_{images(), 3};
};

TEST_F(VoterHistoryTest, counts_the_voters_of_a_records_epoch_and_of_later_ones) {
    for (std::size_t broker = 0; broker < BROKER_COUNT; ++broker)
        install(broker, 1, 3);
    EXPECT_TRUE(history_.is_majority(BrokerSet("0011"), LeaderEpoch(1)));
    EXPECT_FALSE(history_.is_majority(BrokerSet("1001"), LeaderEpoch(1)));
    install(0, 2, 4);
    install(3, 2, 4);
    EXPECT_EQ(history_.present().voters, BrokerSet("0111"));
    EXPECT_FALSE(history_.is_majority(BrokerSet("1111"), LeaderEpoch(2)));
    install(1, 2, 4);
    EXPECT_EQ(history_.present().voters, BrokerSet("1111"));
    EXPECT_TRUE(history_.is_majority(BrokerSet("0011"), LeaderEpoch(1)));
    EXPECT_FALSE(history_.is_majority(BrokerSet("0011"), LeaderEpoch(2)));
    EXPECT_TRUE(history_.is_majority(BrokerSet("1011"), LeaderEpoch(2)));
}

TEST(MemberRun, changes_the_members_while_faults_strike_the_steps) {
    HeapStackPool stacks;
    RunOptions options;
    options.nemesis = "none";
    options.pins = {{"spare_nodes", 3}, {"step_faults", 1},  {"member_step_ms", 0},
                    {"duration_s", 15}, {"availability", 0}, {"acceptance", 0},
                    {"saturation", 0},  {"kafka_model", 0}};
    RunReport report = run_seed(options, stacks);
    EXPECT_EQ(report.exit_code, EXIT_CLEAN) << report.story;
    EXPECT_GT(report.checks[MEMBER_CHECKER], 0u);
    EXPECT_GT(report.rare["members: a fault strikes a step"], 0u);
    EXPECT_GT(report.rare["members: a change is done"], 0u);
}

// The trial draws what it changes, and only some draws remove all founders.
TEST(MemberRun, serves_new_clients_that_know_only_removed_brokers) {
    HeapStackPool stacks;
    RunOptions options;
    options.nemesis = "none";
    options.pins = {{"availability", AVAILABILITY_MEMBER_CHANGE}, {"duration_s", 2}};
    for (options.seed = 1; options.seed <= 30; ++options.seed) {
        const RunReport report = run_seed(options, stacks);
        ASSERT_NE(report.exit_code, EXIT_VIOLATION) << report.story;
        if (report.rare.contains("availability: new clients know only removed brokers")) return;
    }
    FAIL() << "no trial has removed all founders";
}

}  // namespace
}  // namespace mortar::sim
