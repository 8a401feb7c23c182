// What a sweep makes of its seeds' reports. The reports stand in a state file, so no seed is run.
#include "sim/search/sweep.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>
#include <optional>

#include "sim/base/checker_names.h"
#include "sim/base/rare_events.h"
#include "sim/base/required_uses.h"

namespace mortar::sim::sweep_test {
namespace {

RunOptions run_of(const std::map<std::string, std::uint64_t>& pins,
                  const std::string& nemesis = "swarm") {
    RunOptions run;
    run.nemesis = nemesis;
    run.pins = pins;
    return run;
}

std::vector<std::string> single_broker_families() {
    return possible_families(run_of({{"nodes", 1}}));
}

RunReport good_report(std::uint64_t seed) {
    RunReport report;
    report.seed = seed;
    report.trace_hash = seed * 31;
    report.steps = 1000;
    report.simulated_ms = 30'000;
    report.acked_pubs = 900;
    report.acked_messages = 800;
    for (const std::string& family : single_broker_families())
        report.faults[family] = 5;
    for (const int checker : {1, 2, 3, 4, 5, 6, 8, 10, 11, 12, 13, 14, 15, 16, 19, 20, 26, 27, 28})
        report.checks[checker] = 10;
    return report;
}

class SweepRules : public ::testing::Test {
  protected:
    static constexpr std::uint64_t SEEDS = 60;

    void SetUp() override {
        for (std::uint64_t seed = 1; seed <= SEEDS; ++seed)
            reports_.push_back(good_report(seed));
    }
    void TearDown() override { std::remove(path_.c_str()); }

    int judge() {
        SweepOptions options;
        std::ofstream out(path_);
        out << head_.value_or(state_head(run_of(pins_, nemesis_))) << '\n';
        for (const RunReport& report : reports_)
            out << report.line() << '\n';
        out.close();
        options.first_seed = 1;
        options.last_seed = reports_.size();
        options.state_file = path_;
        options.run = run_of(pins_, nemesis_);
        return sweep(options).exit_code;
    }

    std::string path_ = ::testing::TempDir() + "sweep_rules." +
                        ::testing::UnitTest::GetInstance()->current_test_info()->name() + ".state";
    std::vector<RunReport> reports_;
    std::map<std::string, std::uint64_t> pins_ = {{"nodes", 1}};
    std::string nemesis_ = "swarm";
    std::optional<std::string> head_;  // of the state file; else the right one
};

TEST_F(SweepRules, accept_a_sweep_that_exercised_everything) {
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, refuse_a_checker_that_judged_nothing) {
    for (RunReport& report : reports_)
        report.checks[6] = 0;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, ask_for_no_handler_checks_when_all_clients_are_of_the_first_release) {
    for (RunReport& report : reports_)
        report.checks[26] = 0;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    pins_["released_client"] = 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, refuse_a_fault_family_that_hardly_fires) {
    const std::string rare = single_broker_families().front();
    for (std::uint64_t i = SEEDS / 6; i < SEEDS; ++i)
        reports_[i].faults[rare] = 0;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, refuse_a_named_family_that_never_fires) {
    nemesis_ = "swarm,wipe";
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    for (RunReport& report : reports_)
        report.faults["wipe"] = 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    for (RunReport& report : reports_)
        report.faults[single_broker_families().front()] = 0;
    EXPECT_EQ(judge(), EXIT_VACUOUS) << "it is a swarm still";
    nemesis_ = "wipe";
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, refuse_a_median_of_few_pubs) {
    for (std::uint64_t i = 0; i < SEEDS * 2 / 3; ++i)
        reports_[i].acked_pubs = 499;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, refuse_a_median_of_few_faults) {
    for (std::uint64_t i = 0; i < SEEDS * 2 / 3; ++i) {
        for (auto& [family, count] : reports_[i].faults)
            count = 1;
    }
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, refuse_more_than_a_few_vacuous_seeds) {
    reports_[3].exit_code = EXIT_VACUOUS;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_[4].exit_code = EXIT_VACUOUS;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, ask_of_several_brokers_what_only_they_can_show_and_hardly_a_vacuous_seed) {
    pins_ = {{"nodes", 3}};
    RunOptions cluster;
    cluster.pins = pins_;
    for (RunReport& report : reports_) {
        report.faults.clear();
        report.checks[7] = 0;
        for (const std::string& family : possible_families(cluster))
            report.faults[family] = 5;
    }
    EXPECT_EQ(judge(), EXIT_VACUOUS) << "7, 9, 21 and 22 judged nothing";
    for (RunReport& report : reports_)
        report.checks[7] = report.checks[9] = report.checks[21] = report.checks[22] = 1;
    EXPECT_EQ(judge(), EXIT_VACUOUS) << "25 judged nothing";
    for (RunReport& report : reports_)
        report.checks[25] = 1;
    EXPECT_EQ(judge(), EXIT_VACUOUS) << "77 judged nothing";
    pins_["availability"] = 0;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    pins_.erase("availability");
    reports_[0].checks[77] = 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_[3].exit_code = EXIT_VACUOUS;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    while (reports_.size() < 400) {
        reports_.push_back(reports_[0]);
        reports_.back().seed = reports_.size();
    }
    for (const CheckerInfo& checker : checker_list())
        reports_[1].checks[checker.number] = 1;
    for (const RareEvent& event : rare_events())
        reports_[1].rare[event.name] = 1;
    for (const std::string& use : required_uses())
        reports_[1].rare[use] = 1;
    // Each of these must be in 2.5 % of the seeds.
    for (std::size_t i = 0; i < 10; ++i) {
        EXPECT_EQ(judge(), EXIT_VACUOUS);
        for (const std::string_view event : events_under_faults())
            reports_[i].rare[name_under_faults(event)] = 1;
    }
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_[1].rare.erase(required_uses().back());
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    reports_[1].rare[required_uses().back()] = 1;
    reports_[1].rare.erase(std::ranges::find_if(rare_events(), &RareEvent::is_frequent)->name);
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, every_checker_must_judge_in_200_default_seeds) {
    while (reports_.size() < 199)
        reports_.push_back(good_report(reports_.size() + 1));
    for (const CheckerInfo& checker : checker_list())
        reports_[0].checks[checker.number] = checker.number == 81 ? 0 : 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_.push_back(good_report(200));
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    pins_["groups"] = 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    pins_.erase("groups");
    reports_[1].checks[81] = 1;
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, refuse_a_swarm_with_many_weak_seeds) {
    for (std::uint64_t i = 0; i < SEEDS / 10; ++i)
        reports_[i].acked_pubs = 4;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_.back().acked_pubs = 4;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
}

TEST_F(SweepRules, run_a_seed_again_that_an_older_release_ran_on_one_broker) {
    pins_.clear();
    reports_.resize(1);
    reports_[0].exit_code = EXIT_VIOLATION;
    EXPECT_EQ(judge(), EXIT_CLEAN);
    reports_[0].checks[7] = 1;
    EXPECT_EQ(judge(), EXIT_VIOLATION);
}

TEST_F(SweepRules, do_not_judge_a_handful_of_seeds) {
    reports_.resize(10);
    for (RunReport& report : reports_)
        report.checks[6] = 0;
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, refuse_a_handful_that_proved_nothing) {
    reports_.resize(10);
    for (RunReport& report : reports_)
        report.exit_code = EXIT_VACUOUS;
    EXPECT_EQ(judge(), EXIT_VACUOUS);
    reports_[4].exit_code = EXIT_CLEAN;
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST_F(SweepRules, report_a_seed_that_failed_whatever_the_others_did) {
    reports_[7].exit_code = EXIT_VIOLATION;
    reports_[7].violations.push_back({6, "promised", "seen", {}});
    EXPECT_EQ(judge(), EXIT_VIOLATION);
    reports_[8].exit_code = EXIT_NON_DETERMINISM;
    EXPECT_EQ(judge(), EXIT_NON_DETERMINISM);
}

TEST_F(SweepRules, refuse_the_state_of_another_sweep) {
    head_ = state_head(run_of({{"nodes", 3}}));
    EXPECT_EQ(judge(), EXIT_ARGUMENTS);
    head_ = reports_[0].line();  // of a release that wrote no head
    EXPECT_EQ(judge(), EXIT_ARGUMENTS);
    head_.reset();
    EXPECT_EQ(judge(), EXIT_CLEAN);
}

TEST(SweepOptions, run_seeds_twice_in_each_shard) {
    SweepOptions options;
    options.first_seed = 2026121700000;
    options.shard_count = 4;
    for (options.shard_index = 0; options.shard_index < 4; ++options.shard_index) {
        int twice_count = 0;
        for (std::uint64_t i = options.shard_index; i < 400; i += options.shard_count)
            twice_count += options.runs_twice(options.first_seed + i) ? 1 : 0;
        EXPECT_EQ(twice_count, 5) << options.shard_index;
    }
    options.check_twice_every = 0;
    EXPECT_FALSE(options.runs_twice(options.first_seed));
}

// --- a report as a line

TEST(RunReportLine, reads_what_it_wrote) {
    RunReport report = good_report(17);
    report.exit_code = EXIT_VIOLATION;
    report.rare = {{"ledger_rotated", 3}};
    report.violations.push_back(
        {4, "first deliveries go out by sequence", "sequence 3 after 5", {}});
    const RunReport again = RunReport::parse(report.line());
    EXPECT_EQ(again.seed, 17u);
    EXPECT_EQ(again.exit_code, EXIT_VIOLATION);
    EXPECT_EQ(again.trace_hash, report.trace_hash);
    EXPECT_EQ(again.steps, report.steps);
    EXPECT_EQ(again.simulated_ms, report.simulated_ms);
    EXPECT_EQ(again.acked_pubs, report.acked_pubs);
    EXPECT_EQ(again.acked_messages, report.acked_messages);
    EXPECT_EQ(again.faults, report.faults);
    EXPECT_EQ(again.checks, report.checks);
    EXPECT_EQ(again.rare, report.rare);
    ASSERT_EQ(again.violations.size(), 1u);
    EXPECT_EQ(again.violations[0].checker, 4);
    EXPECT_EQ(again.violations[0].promise, report.violations[0].promise);
    EXPECT_EQ(again.violations[0].seen, report.violations[0].seen);
    EXPECT_EQ(again.line(), report.line());
}

TEST(RunReportLine, keeps_a_report_without_counts_and_violations) {
    RunReport report;
    report.seed = 5;
    const RunReport again = RunReport::parse(report.line());
    EXPECT_EQ(again.exit_code, EXIT_CLEAN);
    EXPECT_TRUE(again.faults.empty() && again.checks.empty() && again.rare.empty() &&
                again.violations.empty());
}

TEST(RunReportLine, holds_names_with_any_characters_in_one_word) {
    RunReport report = good_report(1);
    report.rare = {{"log: torn tail, left behind", 2}};
    report.violations.push_back({13, "a, b: c\nd\te", "", {}});
    const std::string line = report.line();
    EXPECT_EQ(line.find('\n'), std::string::npos);
    const RunReport again = RunReport::parse(line);
    EXPECT_EQ(again.exit_code, EXIT_CLEAN);
    ASSERT_EQ(again.rare.size(), 1u);
    EXPECT_EQ(again.rare.begin()->second, 2u);
    EXPECT_EQ(again.line(), line);
}

TEST(RunReportLine, is_a_harness_fault_when_it_is_cut) {
    const std::string line = good_report(9).line();
    const RunReport cut = RunReport::parse(line.substr(0, line.size() / 2));
    EXPECT_EQ(cut.exit_code, EXIT_HARNESS);
    EXPECT_TRUE(RunReport::parse("").exit_code == EXIT_HARNESS);
    // The next result was appended to a cut one.
    EXPECT_EQ(RunReport::parse(line.substr(0, line.size() / 2) + line).exit_code, EXIT_HARNESS);
    EXPECT_EQ(RunReport::parse(line + " " + line).exit_code, EXIT_HARNESS);
}

}  // namespace
}  // namespace mortar::sim::sweep_test
