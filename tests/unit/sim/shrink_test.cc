#include "sim/search/shrink.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "io-sim/stack_pool.h"
#include "nemesis/nemesis.h"
#include "sim/base/params.h"
#include "sim/base/phases.h"

namespace mortar::sim::shrink_test {
namespace {

constexpr std::uint64_t STEPS = 20'000;  // some proposals may take a part of them only

RunOptions short_run(std::uint64_t nodes) {
    RunOptions options;
    options.seed = 11;
    options.nemesis = "all";
    options.pins = {{"duration_s", 2}, {"nodes", nodes}};
    return options;
}

TEST(TakenApart, is_the_same_run_step_for_step) {
    HeapStackPool stacks;
    for (const std::uint64_t nodes : {1u, 3u}) {
        const RunOptions options = short_run(nodes);
        const RunReport report = run_seed(options, stacks);
        ASSERT_FALSE(report.schedule.empty());
        const RunOptions apart = take_apart(options, report.schedule);
        EXPECT_EQ(apart.nemesis, "none");
        EXPECT_EQ(apart.pins.size(), report.parameters.size());
        const RunReport again = run_seed(apart, stacks);
        EXPECT_EQ(again.trace_hash, report.trace_hash) << nodes << " nodes";
        EXPECT_EQ(again.faults, report.faults);
    }
}

class ShrinkerRules : public ::testing::Test {
  protected:
    void SetUp() override {
        HeapStackPool stacks;
        const RunOptions options = short_run(3);
        apart_ = take_apart(options, run_seed(options, stacks).schedule);
    }
    RunOptions apart_;
    const MonoTime failed_at_ = MonoTime{} + milliseconds(2'700);
};

// Each proposal is the base of the next one, as when each of them failed too.
TEST_F(ShrinkerRules, propose_only_what_could_have_been_drawn) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        Shrinker shrinker(seed);
        RunOptions options = apart_;
        for (int i = 0; i < 40; ++i) {
            options = shrinker.propose(options, failed_at_, STEPS);
            for (const auto& [name, value] : options.pins)
                ASSERT_TRUE(Params::check_pin(name, value).ok()) << name << " " << value;
            const bool is_alone = options.pins.at("nodes") == 1;
            const std::vector<const Nemesis*>& bearable = swarm_nemeses(is_alone ? 1 : 3);
            const std::uint64_t exact_ms = options.pins.at("duration_ms");
            const MonoTime end =
                MonoTime{} + SETUP +
                milliseconds(static_cast<std::int64_t>(exact_ms == 0 ? 2'000 : exact_ms));
            for (const Fault& fault : options.script) {
                ASSERT_GE(fault.at, MonoTime{} + SETUP + FIRST_FAULT_AFTER) << format_fault(fault);
                ASSERT_LE(fault.at + fault.duration, end) << format_fault(fault);
                ASSERT_NE(std::find(bearable.begin(), bearable.end(), find_nemesis(fault.family)),
                          bearable.end())
                    << format_fault(fault);
                if (is_alone) {
                    ASSERT_FALSE(fault.node.starts_with("broker") && fault.node != "broker");
                }
            }
        }
    }
}

TEST_F(ShrinkerRules, never_let_two_faults_of_a_family_overlap_on_a_node) {
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const RunOptions next = Shrinker(seed).propose(apart_, failed_at_, STEPS);
        for (std::size_t i = 0; i < next.script.size(); ++i) {
            for (std::size_t j = i + 1; j < next.script.size(); ++j) {
                const Fault& first = next.script[i];
                const Fault& second = next.script[j];
                if (first.family != second.family || first.node != second.node) continue;
                ASSERT_LE(first.at + first.duration, second.at) << format_fault(first) << "\n"
                                                                << format_fault(second);
            }
        }
    }
}

TEST_F(ShrinkerRules, forget_what_comes_after_the_violation) {
    const MonoTime early = MonoTime{} + milliseconds(1'500);
    const auto is_late = [early](const Fault& fault) { return fault.at > early; };
    ASSERT_TRUE(std::any_of(apart_.script.begin(), apart_.script.end(), is_late));
    const auto count = std::count_if(apart_.script.begin(), apart_.script.end(),
                                     [&](const Fault& fault) { return !is_late(fault); });
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        const RunOptions next = Shrinker(seed).propose(apart_, early, STEPS);
        // One may be new.
        EXPECT_LE(static_cast<std::ptrdiff_t>(next.script.size()), count + 1);
    }
}

TEST_F(ShrinkerRules, give_large_runs_mostly_a_small_part_of_their_steps) {
    constexpr std::uint64_t LARGE = 100'000;
    constexpr std::uint64_t SMALL = 3'000;
    int short_tries = 0;
    int long_tries = 0;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const std::uint64_t steps_max = Shrinker(seed).propose(apart_, failed_at_, LARGE).steps_max;
        EXPECT_LE(steps_max, LARGE * 9 / 8 + 1);
        short_tries += steps_max < LARGE / 4 ? 1 : 0;
        long_tries += steps_max > LARGE ? 1 : 0;
        EXPECT_GT(Shrinker(seed).propose(apart_, failed_at_, SMALL).steps_max, SMALL);
    }
    EXPECT_GT(short_tries, 100);
    EXPECT_GT(long_tries, 0);
}

TEST(OddParameters, are_none_once_everything_is_plain) {
    RunOptions options = short_run(1);
    options.pins["hostile"] = 3;
    RunOptions apart = take_apart(options, {});
    EXPECT_GT(odd_parameters(apart), 0u);
    Shrinker shrinker(1);
    std::uint64_t fewest = odd_parameters(apart);
    for (int i = 0; i < 2'000 && fewest != 0; ++i) {
        const RunOptions next = shrinker.propose(apart, NEVER, 0);
        if (odd_parameters(next) >= fewest) continue;
        apart = next;
        fewest = odd_parameters(next);
    }
    EXPECT_EQ(fewest, 0u);
    EXPECT_EQ(client_count(apart), 1u);
}

}  // namespace
}  // namespace mortar::sim::shrink_test
