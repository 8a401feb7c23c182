// What of the simulator's choices a real broker on a real kernel offers.
#include <algorithm>
#include <iterator>

#include "nemesis/nemesis.h"
#include "sim/base/params.h"
#include "tools/programs/realsim/run.h"

namespace mortar::realsim {
namespace {

// A configuration cannot say them, or nobody can see them from outside.
constexpr const char* NOT_HERE[] = {"bytes_per_ms",
                                    "checkpoint_budget_bytes",
                                    "checkpoint_every_bytes",
                                    "disk",
                                    "duration_ms",
                                    "even",
                                    "latency_us_max",
                                    "graceful_restarts",
                                    "wide",
                                    "latest_groups",
                                    "ledger_max_bytes",
                                    "long_ids",
                                    "scrub_pause_ms",
                                    "poll_max_wait_ms",
                                    "wall_jumps",
                                    "retransmit_one_in",
                                    "padded_writes",
                                    "write_back_per_mille"};

bool is_here(const std::string& name) {
    return std::find(std::begin(NOT_HERE), std::end(NOT_HERE), name) == std::end(NOT_HERE);
}

}  // namespace

std::vector<std::string> real_nemeses(std::uint64_t node_count) {
    std::vector<std::string> names = {"kill", "power", "pause", "reset"};
    if (node_count > 1) {
        names.insert(names.end(),
                     {"partition", "slow-disk", "fsync-fail", "disk-full", "slow-net", "rolling"});
    }
    return names;
}

Result<void> check_nemeses(const std::string& text, std::uint64_t node_count) {
    if (text == "swarm" || text == "all" || text == "none") return {};
    std::vector<std::string> known = real_nemeses(node_count);
    // By name only.
    if (node_count > 1) known.emplace_back("wipe");
    const std::vector<const sim::Nemesis*> families = MORTAR_TRY(sim::parse_families(text, 1));
    for (const sim::Nemesis* family : families) {
        if (std::find(known.begin(), known.end(), family->name()) != known.end()) continue;
        std::string names;
        for (const std::string& name : known)
            names += name + ", ";
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "real brokers, " + std::to_string(node_count) +
                              " of them, have no nemesis '" + std::string(family->name()) +
                              "'; there are: " + names + "all, swarm, none");
    }
    return {};
}

std::vector<std::pair<std::string, std::string>> real_parameters() {
    std::vector<std::pair<std::string, std::string>> here;
    for (const sim::Params::HelpPart& part : sim::Params::help()) {
        std::copy_if(part.rows.begin(), part.rows.end(), std::back_inserter(here),
                     [](const auto& row) { return is_here(row.first); });
    }
    return here;
}

Result<void> check_real_pin(const std::string& name, std::uint64_t value) {
    MORTAR_TRY(sim::Params::check_pin(name, value));
    if (!is_here(name)) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "parameter " + name + " is for simulated brokers only");
    }
    // What parse_config allows.
    if (name == "segment_max_bytes" && value < (1u << 20))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "segment_max_bytes of a real broker is 1048576 or more");
    if (name == "metadata_snapshot_records" && value < 64)
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "metadata_snapshot_records of a real broker is 64 or more");
    return {};
}

}  // namespace mortar::realsim
