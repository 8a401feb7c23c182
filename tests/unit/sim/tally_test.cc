// What a sweep says of many reports: which failures are one, and what must have happened.
#include "sim/search/tally.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "core/base/json.h"
#include "nemesis/midway.h"
#include "sim/base/rare_events.h"
#include "sim/search/sweep_result.h"

namespace mortar::sim::tally_test {
namespace {

RunReport failed(std::uint64_t seed, int checker, const std::string& promise,
                 const std::string& seen) {
    RunReport report;
    report.seed = seed;
    report.exit_code = EXIT_VIOLATION;
    report.violations.push_back({checker, promise, seen, {}});
    return report;
}

TEST(FailurePlace, leaves_out_numbers_and_repetitions) {
    EXPECT_EQ(place_of("sequence 17 after 5"), place_of("sequence 4 after 123"));
    EXPECT_EQ(place_of("group0/0: ack_floor 1 of 2; group0/1: ack_floor 1 of 2; "),
              place_of("group1/3: ack_floor 11 of 29; "));
    EXPECT_NE(place_of("broker1 lags"), place_of("broker1 is not installed"));
}

TEST(Tally, counts_failures_of_one_kind_together) {
    Tally tally({}, true);
    EXPECT_EQ(tally.add(failed(3, 4, "in order", "sequence 7 after 9"))->count, 1u);
    EXPECT_EQ(tally.add(failed(5, 4, "in order", "sequence 17 after 29"))->count, 2u);
    EXPECT_EQ(tally.add(failed(6, 4, "in order", "no sequence"))->count, 1u);
    EXPECT_EQ(tally.add(failed(7, 5, "in order", "sequence 7 after 9"))->count, 1u);
    ASSERT_EQ(tally.failures().size(), 3u);
    EXPECT_EQ(tally.failure_count(), 4u);
    EXPECT_EQ(tally.failures()[0].seeds, (std::vector<std::uint64_t>{3, 5}));
    EXPECT_EQ(tally.failures()[0].seen, "sequence 7 after 9");
}

TEST(Tally, tells_assertions_apart_by_their_line) {
    Tally tally({}, true);
    tally.add(failed(1, 0, "stops", "core/log/segment.cc:12: a < b"));
    tally.add(failed(2, 0, "stops", "core/log/segment.cc:99: a < b"));
    tally.add(failed(3, 0, "stops", "core/log/segment.cc:12: a < b"));
    EXPECT_EQ(tally.failures().size(), 2u);
}

TEST(RareEvents, include_those_at_which_midway_strikes) {
    for (const std::string_view name : MIDWAY_EVENTS)
        EXPECT_NE(find_rare_event(name), nullptr) << name;
}

TEST(Tally, names_expected_rare_events_that_no_seed_showed) {
    RunOptions run;
    run.pins = {{"nodes", 3}};
    Tally tally(run, true);
    RunReport report;
    std::string left_out;
    for (const RareEvent& event : rare_events()) {
        if (event.is_of_three() && left_out.empty()) {
            left_out = event.name;
        } else {
            report.rare[event.name] = 1;
        }
    }
    tally.add(report);
    EXPECT_EQ(tally.rare_missing(), std::vector<std::string>{left_out});
    report.rare[left_out] = 1;
    tally.add(report);
    EXPECT_TRUE(tally.rare_missing().empty());
}

TEST(Tally, expects_a_mixed_cluster_of_upgrades) {
    RunOptions run;
    run.pins = {{"nodes", 3}};
    const auto misses_it = [&run](const char* nemesis) {
        run.nemesis = nemesis;
        const std::vector<std::string> missing = Tally(run, true).rare_missing();
        return std::find(missing.begin(), missing.end(), MIXED_CLUSTER) != missing.end();
    };
    EXPECT_TRUE(misses_it("upgrade"));
    EXPECT_TRUE(misses_it("swarm,upgrade"));
    EXPECT_TRUE(misses_it("swarm"));
    EXPECT_FALSE(misses_it("kill"));
    run.nemesis = "swarm,upgrade";
    EXPECT_GT(Tally(run, true).rare_missing().size(), 1u) << "it is a swarm still";
}

TEST(Tally, counts_seeds_that_acknowledged_under_a_twentieth_of_their_load) {
    RunOptions run;
    run.pins = {{"pubs_per_s", 40}, {"duration_s", 30}};
    Tally tally(run, true);
    RunReport report;
    for (const std::uint64_t acked_pubs : {4u, 59u, 60u, 1200u}) {
        report.acked_pubs = acked_pubs;
        tally.add(report);
    }
    EXPECT_EQ(tally.weak_count(), 2u);
}

TEST(Tally, expects_rare_events_of_swarms_only) {
    RunOptions run;
    run.nemesis = "kill";
    EXPECT_TRUE(Tally(run, true).rare_missing().empty());
    EXPECT_FALSE(Tally({}, true).rare_missing().empty());
}

TEST(Tally, expects_a_planned_handover_before_a_drill_of_the_wide_sweep) {
    const auto misses_it = [](const RunOptions& run) {
        return std::ranges::count(Tally(run, true).rare_missing(),
                                  "drill: it waits for a planned handover") > 0;
    };
    RunOptions run;
    EXPECT_FALSE(misses_it(run));
    run.pins = {{"wide", 1}};
    EXPECT_TRUE(misses_it(run));
}

// --- the result in files

class SweepFiles : public ::testing::Test {
  protected:
    SweepFiles() {
        options_.run.pins = {{"nodes", 3}};
        for (std::uint64_t seed = 1; seed <= 9; ++seed)
            tally_.add(failed(seed, 4, "a < b & \"c\"", "sequence " + std::to_string(seed)));
        result_.asked_count = 20;
        result_.exit_code = EXIT_VIOLATION;
    }
    SweepOptions options_;
    Tally tally_{{}, true};
    SweepResult result_{options_, tally_};
};

TEST_F(SweepFiles, hold_json_with_each_kind_and_the_line_that_repeats_it) {
    const Result<JsonValue> json = parse_json(format_json(result_));
    ASSERT_TRUE(json.ok()) << json.error().detail;
    EXPECT_EQ(json->find("verdict")->text, "FAILED");
    EXPECT_EQ(json->find("seeds_done")->number, 9u);
    ASSERT_EQ(json->find("failures")->items.size(), 1u);
    const JsonValue& kind = json->find("failures")->items[0];
    EXPECT_EQ(kind.find("checker")->number, 4u);
    EXPECT_EQ(kind.find("checker_name")->text, "delivery-order");
    EXPECT_EQ(kind.find("count")->number, 9u);
    EXPECT_EQ(kind.find("first_seeds")->items.size(), FailureKind::SEEDS_KEPT);
    EXPECT_EQ(kind.find("repeat")->text, "sim --seed 1 --nemesis swarm --set nodes=3");
}

TEST_F(SweepFiles, hold_junit_cases_with_escaped_text) {
    const std::string xml = format_junit(result_);
    EXPECT_NE(xml.find("name=\"checker 4: a &lt; b &amp; &quot;c&quot;\""), std::string::npos)
        << xml;
    EXPECT_NE(xml.find("failures=\"1\""), std::string::npos) << xml;
    EXPECT_EQ(xml.find("a < b"), std::string::npos) << xml;
}

TEST_F(SweepFiles, are_written_whole_or_not_at_all) {
    const std::string path = ::testing::TempDir() + "sweep_result.json";
    ASSERT_TRUE(check_writable(path).ok());
    ASSERT_TRUE(write_result(path, "{}").ok());
    ASSERT_TRUE(write_result(path, "{\"a\": 1}").ok());
    EXPECT_FALSE(check_writable(path + "/no/folder").ok());
    std::remove(path.c_str());
}

}  // namespace
}  // namespace mortar::sim::tally_test
