// What people ask a run for: names, meanings, and the line that repeats it.
#include <fmt/format.h>

#include <algorithm>

#include "nemesis/nemesis.h"
#include "sim/run/params.h"
#include "sim/run/run.h"

namespace mortar::sim {

bool known_nemeses(const std::string& nemesis) {
    return parse_families(nemesis, 1).ok();
}

std::vector<std::string> possible_families(const RunOptions& options) {
    const Params params(options.seed, options.pins);
    const auto nodes = static_cast<std::size_t>(params["nodes"]);
    // The drawn ones of a swarm are among all of them.
    std::vector<std::string> names;
    const auto add = [&](std::string_view families) {
        const auto parsed =
            parse_families(families, options.seed, nodes, params[SCENARIO_VERSION_PARAMETER]);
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
        {"wild-clock", "a clock drifts beyond the lease margin; not part of swarm"},
        {"wipe", "one broker of a cluster restarts with an empty disk; not part of swarm"},
        {"upgrade", "brokers switch to the older peer protocol and back; not part of swarm"},
        {"ambush", "faults aimed at rare moments in a broker; not part of swarm"},
        {"tail-rot",
         "a log's last record is corrupted on one broker of a cluster; not part of swarm"},
        {"swarm", "a random subset, chosen by the seed; with one broker, of the first five"},
        {"all", "every family that swarm can choose"},
        {"none", "no faults"}};
}

std::vector<std::pair<std::string, std::string>> checker_help() {
    return {
        {"1", "a PUB gets OK only after its record is durable on a majority"},
        {"2", "no acknowledged record is lost or altered; a refused one never appears"},
        {"3", "each (producer, seq) gets one sequence, and sequences are dense"},
        {"4", "first deliveries are in sequence order and carry the published bytes"},
        {"5", "after the faults end, every group receives and settles every record"},
        {"6", "a message is never redelivered to a group after its ACK got OK"},
        {"7", "a leader_epoch has one leader; no two leases are valid at one instant"},
        {"8", "commit_seq, ack_floor and epochs never decrease"},
        {"9", "committed records are identical on all brokers"},
        {"10", "one member owns a partition under an ownership_epoch; nothing follows REVOKE"},
        {"11", "committed = settled + in flight + waiting + ready"},
        {"12", "messages in flight stay within the credit, and no resources leak"},
        {"13", "after the last fault, publishing works and groups drain"},
        {"14", "every byte sent to a client decodes strictly"},
        {"15", "bad input never changes durable state; unauthenticated peers learn nothing"},
        {"16", "one seed gives one trace hash"},
        {"17", "a replaced file is durable once its directory is synced"},
        {"18", "nothing is stored in a topic after its deletion got OK"},
        {"19", "a dead-lettered message has exactly one dead letter"},
        {"20", "votes, confirmations and checkpoints claim only what the disk holds"},
        {"21", "followers honor the lease to its end; a leader without one delivers nothing"},
        {"22", "one accurate vote per epoch, which fences older epochs; a leader has a majority"},
        {"23", "with LATEST, a group receives nothing acknowledged before its SUB"},
        {"24", "no broker reports corruption on a healthy disk, or divergent replicas"},
        {"25", "a broker's vote names every log of which it has confirmed a record"},
        {"26", "handlers see each message once and in partition order while nothing fails"}};
}

std::string reproduce_line(const std::string& program, const RunOptions& options) {
    if (!options.script.empty() && !options.seed_file.empty())
        return fmt::format("{} replay {}", program, options.seed_file);
    std::string line =
        fmt::format("{} --seed {} --nemesis {}", program, options.seed, options.nemesis);
    for (const auto& [name, value] : options.pins)
        line += fmt::format(" --set {}={}", name, value);
    return line;
}

}  // namespace mortar::sim
