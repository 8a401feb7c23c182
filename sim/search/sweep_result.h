// sweep_result: how a sweep ended, and the same for people, for scripts (JSON) and for CI servers (JUnit XML).
// Errors:   IO_ERROR naming the path.
// Source:   design 6 (results).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "sim/search/sweep.h"
#include "sim/search/tally.h"

namespace mortar::sim {

struct SweepResult {
    enum class End : std::uint8_t { ALL_DONE, TIME, FAILURES, SIGNAL };

    const SweepOptions& options;
    const Tally& tally;
    std::uint64_t asked_count = 0;  // seeds of this shard
    std::uint64_t run_count = 0;    // by this process; the others were in the state file
    std::int64_t simulated_ms = 0;  // of these
    double seconds = 0;
    End end = End::ALL_DONE;
    int exit_code = EXIT_CLEAN;
    std::vector<std::string> too_gentle = {};  // reasons
    std::vector<std::string> rare_missing = {};
};

// "clean", "too gentle", ...
std::string verdict_of(const SweepResult& result);
std::string describe_failure(const SweepOptions& options, const FailureKind& kind);
std::string format_text(const SweepResult& result);
std::string format_json(const SweepResult& result);
std::string format_junit(const SweepResult& result);

Result<void> check_writable(const std::string& path);
// Whole or not at all.
Result<void> write_result(const std::string& path, const std::string& text);

}  // namespace mortar::sim
