#include "sim/report/report_text.h"

#include <gtest/gtest.h>

#include <set>
#include <utility>

#include "sim/base/checker_names.h"

namespace mortar::sim::report_text_test {
namespace {

RunReport failed_report() {
    RunReport report;
    report.seed = 7;
    report.exit_code = EXIT_VIOLATION;
    report.trace_hash = 0xabc;
    report.steps = 500;
    report.simulated_ms = 30'000;
    report.acked_pubs = 12;
    report.acked_messages = 11;
    report.parameters = {{"nodes", 3}};
    report.leader_terms = 1;
    report.broker_restarts = 2;
    report.leaderless_ms = 1500;
    report.faults = {{"kill", 2}};
    report.checks = {{1, 12}};
    report.violations = {{6, "promised", "seen", MonoTime{} + milliseconds(5)}};
    return report;
}

TEST(ReportText, tells_the_run_and_what_broke) {
    ReportNotes notes;
    notes.parameters = "parameters\n";
    notes.real_seconds = 0.5;
    notes.because = {{4'000, "broker is killed"}};
    notes.repeat = "sim --seed 7";
    EXPECT_EQ(report_text(failed_report(), notes),
              "VIOLATION\n"
              "ack-is-final (checker 6) at 0.005000 s\n"
              "  promised: promised\n"
              "  seen:     seen\n"
              "  because:\n"
              "      0.004000 s  broker is killed\n"
              "seed 7  build " MORTAR_VERSION
              "  trace 0000000000000abc\n"
              "  cluster   3 brokers, 2 restarts, 1 leader term, 1.5 s without a leader\n"
              "  faults    2 kill\n"
              "  traffic   12 PUBs acknowledged, 11 messages settled\n"
              "  checks    12 by 1 checker, 0 kinds of rare events reached\n"
              "  time      500 steps, 30.0 simulated s in 0.500 s (60 x)\n"
              "repeat: sim --seed 7\n");
    notes.is_verbose = true;
    EXPECT_NE(
        report_text(failed_report(), notes).find("parameters\nchecks\n         12  durable-ack\n"),
        std::string::npos);
}

TEST(ReportText, does_not_call_a_run_clean_that_acknowledged_next_to_nothing) {
    RunReport report = failed_report();
    report.exit_code = EXIT_CLEAN;
    report.parameters = {{"pubs_per_s", 40}, {"duration_s", 30}, {"producers", 2}, {"burst", 4}};
    EXPECT_EQ(verdict_text(report),
              "weak: no violation, but only 12 of about 1200 PUBs were acknowledged");
    report.parameters["bursts_max"] = 2;
    EXPECT_EQ(verdict_text(report), "clean");
}

TEST(CheckerNames, are_distinct_and_in_the_order_of_their_numbers) {
    std::set<std::string_view> names;
    int last = 0;
    for (const CheckerInfo& checker : checker_list()) {
        EXPECT_LT(std::exchange(last, checker.number), checker.number);
        EXPECT_TRUE(names.insert(checker_name(checker.number)).second) << checker.name;
    }
}

TEST(ReportText, names_no_speed_of_a_run_in_real_time_and_few_of_many_violations) {
    RunReport report = failed_report();
    report.trace_hash = 0;
    report.violations.resize(VIOLATIONS_SHOWN_MAX + 3, report.violations.front());
    const std::string text = report_text(report, {});
    EXPECT_NE(text.find("seed 7  build " MORTAR_VERSION "\n"), std::string::npos) << text;
    EXPECT_NE(text.find("  time      30.0 s\n"), std::string::npos) << text;
    EXPECT_NE(text.find(".. and 3 more\n"), std::string::npos) << text;
}

}  // namespace
}  // namespace mortar::sim::report_text_test
