#include "sim/kafka/target_rules.h"

#include <algorithm>
#include <tuple>

namespace mortar::sim::kafka_wire {

// Dealing the partitions out in turn gives each member its count.
std::vector<Partitions> range_targets(const Takers& takers, std::size_t member_count) {
    std::map<std::string, std::multiset<std::size_t>> dealt;
    for (const auto& [partition, members] : takers)
        dealt[partition.first].insert(
            members[static_cast<std::size_t>(partition.second) % members.size()]);
    std::vector<Partitions> targets(member_count);
    for (const auto& [topic, members] : dealt) {
        std::int32_t index = 0;
        for (const std::size_t member : members)
            targets[member].emplace(topic, index++);
    }
    return targets;
}

std::vector<Partitions> uniform_targets(const Takers& takers, std::vector<Partitions> targets) {
    const auto load = [&targets](std::size_t member) { return targets[member].size(); };
    const auto lightest = [&](const TopicPartition& partition) {
        return *std::ranges::min_element(takers.at(partition), {}, load);
    };
    std::set<std::pair<std::size_t, TopicPartition>> orphans;
    for (const auto& [partition, members] : takers)
        orphans.emplace(members.size(), partition);
    for (std::size_t member = 0; member < targets.size(); ++member) {
        std::erase_if(targets[member], [&](const TopicPartition& each) {
            return !takers.contains(each) || std::ranges::count(takers.at(each), member) == 0;
        });
        std::erase_if(orphans,
                      [&](const auto& each) { return targets[member].contains(each.second); });
    }
    for (const auto& [choice_count, partition] : orphans)
        targets[lightest(partition)].insert(partition);
    while (true) {
        // The heaviest giver, then the lightest taker, then the highest partition.
        std::set<std::tuple<std::size_t, std::size_t, std::size_t, std::size_t, std::int32_t,
                            std::string>>
            moves;
        for (std::size_t from = 0; from < targets.size(); ++from) {
            for (const TopicPartition& each : targets[from]) {
                const std::size_t to = lightest(each);
                if (load(from) > load(to) + 1)
                    moves.emplace(load(from), from, SIZE_MAX - load(to), SIZE_MAX - to, each.second,
                                  each.first);
            }
        }
        if (moves.empty()) return targets;
        const auto& [from_load, from, to_lightness, to_rank, index, topic] = *moves.rbegin();
        targets[SIZE_MAX - to_rank].insert(targets[from].extract({topic, index}));
    }
}

}  // namespace mortar::sim::kafka_wire
