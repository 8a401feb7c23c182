#include "sim/cli/report_text.h"

#include <gtest/gtest.h>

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
              "seed 7  build " MORTAR_VERSION
              "  trace 0000000000000abc\n"
              "parameters\n"
              "faults: kill=2\n"
              "rare events:\n"
              "checks: 1:12\n"
              "12 PUBs acknowledged, 11 messages settled, 500 steps, 30.0 simulated s in 0.500 s "
              "(60 x)\n"
              "VIOLATION  checker 6 at 5000 us\n"
              "  promised: promised\n"
              "  seen:     seen\n"
              "  because:\n"
              "      0.004000 s  broker is killed\n"
              "VIOLATION\n"
              "repeat: sim --seed 7\n");
}

TEST(ReportText, names_no_speed_of_a_run_in_real_time_and_few_of_many_violations) {
    RunReport report = failed_report();
    report.trace_hash = 0;
    report.violations.resize(VIOLATIONS_SHOWN_MAX + 3, report.violations.front());
    const std::string text = report_text(report, {});
    EXPECT_NE(text.find("seed 7  build " MORTAR_VERSION "\n"), std::string::npos) << text;
    EXPECT_NE(text.find("11 messages settled, 30.0 s\n"), std::string::npos) << text;
    EXPECT_NE(text.find(".. and 3 more\n"), std::string::npos) << text;
}

}  // namespace
}  // namespace mortar::sim::report_text_test
