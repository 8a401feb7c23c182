// Which waits the availability checker allows. No broker runs, because the checker asks only the machines and the network.
#include "sim/availability/availability_checker.h"

#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"

namespace mortar::sim::availability_checker_test {
namespace {

class Availability : public ::testing::Test {
  protected:
    Availability() {
        traffic_.emplace_back(Traffic::Plan{"events"}, PartitionKey{TopicId(1), PartitionIndex(0)},
                              world_.now());
    }

    AvailabilityChecker::Brokers add_brokers() {
        AvailabilityChecker::Brokers brokers;
        for (std::size_t i = 0; i < 3; ++i)
            brokers.push_back(std::make_unique<BrokerNode>(world_.add_node(broker_name(i, 3)), i,
                                                           params_, nullptr));
        return brokers;
    }
    SimNode& node(std::size_t index) { return brokers_[index]->node(); }
    Traffic& traffic() { return traffic_.front(); }
    void break_path(std::size_t from, std::size_t to, bool is_blocked, std::int64_t bytes_per_ms) {
        world_.network().break_path(node(from), node(to), {is_blocked, {}, bytes_per_ms});
    }
    void acknowledge_all() {
        const std::size_t last = traffic().offered_count() - 1;
        ASSERT_TRUE(traffic().on_acknowledged(last, last).ok());
    }
    Result<void> look_after(Duration duration) {
        world_.run_for(duration);
        traffic().advance_to(world_.now());
        return checker_.look();
    }
    // The clients make no progress.
    void expect_to_allow(Duration duration) {
        EXPECT_TRUE(look_after({}).ok());
        EXPECT_TRUE(look_after(duration).ok());
        EXPECT_TRUE(look_after(milliseconds(1)).is(ErrorCode::TIMED_OUT));
    }
    void expect_no_judgement() {
        EXPECT_TRUE(look_after({}).ok());
        EXPECT_TRUE(look_after(seconds(60)).ok());
        EXPECT_EQ(checker_.checks_during_faults(), 0u);
    }

    HeapStackPool stacks_;
    SimWorld world_{1, stacks_};
    Params params_{1, {}};
    AvailabilityChecker::Brokers brokers_ = add_brokers();
    std::deque<Traffic> traffic_;
    AvailabilityChecker checker_{world_, brokers_, traffic_};
};

TEST_F(Availability, allows_five_seconds_while_one_broker_is_down) {
    node(0).kill();
    expect_to_allow(seconds(5));
    EXPECT_EQ(checker_.checks_during_faults(), 3u);
}

TEST_F(Availability, counts_no_check_without_a_fault) {
    expect_to_allow(seconds(5));
    EXPECT_EQ(checker_.checks_during_faults(), 0u);
}

TEST_F(Availability, allows_fifteen_seconds_after_the_leader_fell_silent) {
    node(0).pause(seconds(60));
    checker_.on_leader_silenced();
    expect_to_allow(seconds(15));
}

TEST_F(Availability, judges_the_consumer_of_acknowledged_messages) {
    ASSERT_TRUE(look_after({}).ok());
    traffic().stop();
    acknowledge_all();
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, "the native consumer of topic events",
                        look_after(seconds(6)).error().detail);
}

TEST_F(Availability, adds_the_pause_of_the_producer_to_that_of_a_consumer_that_settles_nothing) {
    ASSERT_TRUE(look_after({}).ok());
    ASSERT_TRUE(look_after(seconds(4)).ok());
    acknowledge_all();
    EXPECT_TRUE(look_after(seconds(1)).ok());
    EXPECT_FALSE(look_after(milliseconds(1)).ok());
}

TEST_F(Availability, fails_a_consumer_that_goes_on_but_falls_behind) {
    ASSERT_TRUE(look_after({}).ok());
    ASSERT_TRUE(look_after(seconds(1)).ok());
    traffic().stop();
    acknowledge_all();
    for (std::size_t number = 0; number < 2; ++number) {
        EXPECT_TRUE(look_after(seconds(2)).ok());
        ASSERT_TRUE(traffic().on_received(number, traffic().value_of(number)).ok());
        traffic().on_settled();
    }
    EXPECT_FALSE(look_after(seconds(2)).ok());
}

TEST_F(Availability, demands_nothing_of_one_working_disk) {
    node(0).kill();
    node(1).disk().faults().stalled_until = NEVER;
    expect_no_judgement();
}

TEST_F(Availability, demands_nothing_across_a_link_that_is_cut_in_one_direction) {
    node(0).kill();
    break_path(2, 1, true, 0);
    expect_no_judgement();
}

TEST_F(Availability, starts_to_count_when_a_majority_returns) {
    node(0).kill();
    node(1).kill();
    expect_no_judgement();
    node(1).restart();
    expect_to_allow(seconds(5));
}

TEST_F(Availability, judges_across_a_slow_link_that_carries_the_load) {
    node(0).kill();
    break_path(1, 2, false, 1);
    expect_to_allow(seconds(5));
}

TEST_F(Availability, demands_nothing_for_a_partition_that_the_majority_does_not_hold) {
    node(0).kill();
    break_path(1, 2, false, 1);
    traffic().add_burst(1, 2'000);
    traffic().advance_to(world_.now());
    acknowledge_all();
    expect_no_judgement();
}

TEST_F(Availability, refuses_a_message_that_is_skipped_altered_or_stored_twice) {
    traffic().advance_to(world_.now() + seconds(1));
    EXPECT_TRUE(traffic().on_received(0, traffic().value_of(0)).ok());
    EXPECT_TRUE(traffic().on_received(0, traffic().value_of(0)).ok());
    EXPECT_FALSE(traffic().on_received(2, traffic().value_of(2)).ok());
    EXPECT_FALSE(traffic().on_received(1, traffic().value_of(0)).ok());
    EXPECT_FALSE(traffic().on_acknowledged(1, 2).ok());
}

}  // namespace
}  // namespace mortar::sim::availability_checker_test
