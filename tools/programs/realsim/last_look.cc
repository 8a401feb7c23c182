#include "tools/programs/realsim/last_look.h"

#include <algorithm>

namespace mortar::realsim {
namespace {

// Only of what is told from outside: not how many died in each partition, which 19 wants to know.
constexpr int WANTS_MORE = 19;

sim::LogFollower read_log(RealBroker& broker, PartitionKey key,
                          std::vector<sim::SeenRecord>& found) {
    sim::LogFollower log(sim::partition_folder(key.topic_id.value, key.partition.value));
    found = log.advance(broker.disk().durable_image());
    return log;
}

// It was sent as often as the limit, whoever got it.
void tell_death(const sim::SeenDeath& death, const ClusterStats& stats,
                std::vector<std::unique_ptr<sim::Checker>>& checkers) {
    const auto group =
        std::find_if(stats.groups.begin(), stats.groups.end(), [&](const GroupStats& each) {
            return each.view.group_id.value == death.group_id &&
                   each.view.topic_id.value == death.topic_id;
        });
    if (group == stats.groups.end()) return;
    const sim::GroupPartition where{group->view.group,
                                    {group->view.topic_id, PartitionIndex(death.partition)}};
    for (auto& checker : checkers)
        checker->on_msg_to_nobody(where, Sequence(death.sequence));
}

}  // namespace

void look_at_the_data(const RealBroker::All& brokers, const ClusterStats& stats,
                      const std::vector<std::string>& groups,
                      std::vector<std::unique_ptr<sim::Checker>>& checkers) {
    for (const auto& [key, committed] : stats.committed) {
        std::vector<sim::LogFollower> copies;
        std::vector<sim::ReplicaLog> logs;
        copies.reserve(brokers.size());
        for (const auto& broker : brokers) {
            std::vector<sim::SeenRecord> found;
            copies.push_back(read_log(*broker, key, found));
            logs.push_back({broker->index(), &copies.back().records()});
            for (auto& checker : checkers)
                checker->on_log_view(key, copies.back().records(), found);
        }
        for (auto& checker : checkers)
            checker->on_replica_logs(key, committed, logs);
        for (const auto& [sequence, record] : copies.front().records()) {
            if (record.death) tell_death(*record.death, stats, checkers);
        }
    }
    for (const GroupStats& group : stats.groups) {
        for (auto& checker : checkers) {
            if (checker->number() != WANTS_MORE) checker->on_group_view(group.view);
        }
    }
    for (auto& checker : checkers)
        checker->on_end(stats.committed, groups);
}

std::map<GroupId, std::uint64_t> count_letters(RealBroker& broker, const ClusterStats& stats) {
    std::map<GroupId, std::uint64_t> letters;
    for (const auto& [key, committed] : stats.committed) {
        std::vector<sim::SeenRecord> found;
        const sim::LogFollower log = read_log(broker, key, found);
        for (const auto& [sequence, record] : log.records()) {
            if (record.death) ++letters[GroupId(record.death->group_id)];
        }
    }
    return letters;
}

}  // namespace mortar::realsim
