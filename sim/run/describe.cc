// What people ask a run for: names, meanings, and the line that repeats it.
#include <fmt/format.h>

#include <algorithm>

#include "nemesis/nemesis.h"
#include "sim/base/params.h"
#include "sim/base/scenario.h"
#include "sim/run/run.h"

namespace mortar::sim {

bool known_nemeses(const std::string& nemesis) {
    return parse_families(nemesis, 1).ok();
}

std::vector<std::string> possible_families(const RunOptions& options) {
    const Params params(options.seed, options.effective_pins());
    const auto nodes = static_cast<std::size_t>(params["nodes"]);
    // The drawn ones of a swarm are among all of them.
    std::vector<std::string> names;
    const auto add = [&](std::string_view families) {
        const auto parsed = parse_families(families, options.seed, nodes, params["tiering"] != 0);
        for (const Nemesis* nemesis : parsed.value()) {
            if (std::find(names.begin(), names.end(), nemesis->name()) == names.end())
                names.emplace_back(nemesis->name());
        }
    };
    if (options.nemesis.starts_with("swarm")) add("all");
    add(options.nemesis);
    return names;
}

std::vector<std::pair<std::string, std::string>> nemesis_help() {
    return {
        {"kill", "kill -9: the page cache survives, connections are closed"},
        {"power", "power loss: any subset of the unsynced sectors survives"},
        {"torn", "power loss that leaves sectors half-written or filled with garbage"},
        {"pause", "a process is suspended and later resumed"},
        {"reset", "a connection is reset, possibly in the middle of a frame"},
        {"partition", "network partition: one-way, two-way, bridged or flapping"},
        {"clock", "a clock drifts within the lease margin, or its wall time jumps"},
        {"slow-disk", "a broker's disk is slow, or hangs for seconds"},
        {"fsync-fail", "syncs and writes fail; dirty pages may be lost"},
        {"disk-full", "a broker's disk is temporarily full, which causes short writes"},
        {"bitrot", "a log is corrupted at rest on one broker of a cluster"},
        {"slow-net", "high latency, low bandwidth, or a link that passes only small frames"},
        {"rolling", "a rolling restart of all brokers"},
        {"slow-file", "writes to one log or kind of file stall; the rest of the disk is fast"},
        {"file-fail", "writes to one log or kind of file fail; the rest of the disk works"},
        {"blackout", "all brokers crash at once and restart in any order, one of them late"},
        {"blackout-rot", "a blackout that also corrupts the last metadata record of one broker"},
        {"new-log", "a blackout-rot just after that broker confirms a new log's first records"},
        {"wipe", "one broker of a cluster restarts with an empty disk"},
        {"old-image", "one broker of a cluster restarts with an earlier copy of its disk"},
        {"upgrade", "brokers switch to release 0.5.0 and back, until the format is raised"},
        {"ambush", "faults aimed at rare moments in a broker"},
        {"tail-rot", "a log's last record is corrupted on one broker of a cluster"},
        {"block-rot", "blocks are zeroed, misdirected or cut off on one broker of a cluster"},
        {"late-frames", "single frames between two brokers are late, on one connection"},
        {"midway", "a leader stops halfway through work that it seldom does, and may lead again"},
        {"store-flaky", "requests to the object store fail, come late, or get garbled responses"},
        {"store-outage", "the object store refuses or hangs, for all brokers or for one"},
        {"store-rot", "objects are lost or damaged, until an operator restores them"},
        {"store-astray", "nodes have object stores of their own, until an operator joins them"},
        {"store-limits", "the object store is full, or refuses deletions"},
        {"wild-clock", "a clock drifts beyond the lease margin; outside the fault model and swarm"},
        {"swarm", "a random subset, chosen by the seed; with one broker, of the first five"},
        {"all", "every family that swarm can choose"},
        {"none", "no faults"}};
}

std::string reproduce_line(const std::string& program, const RunOptions& options) {
    const std::string scenario = options.scenario == nullptr ? "" : options.scenario->arguments();
    if (!options.seed_file.empty() && (!options.script.empty() || !scenario.empty()))
        return fmt::format("{} replay {}{}", program, options.seed_file, scenario);
    std::string line =
        fmt::format("{} --seed {} --nemesis {}", program, options.seed, options.nemesis);
    for (const auto& [name, value] : options.pins)
        line += fmt::format(" --set {}={}", name, value);
    return line + scenario;
}

}  // namespace mortar::sim
