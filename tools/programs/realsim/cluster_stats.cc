#include "tools/programs/realsim/cluster_stats.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "tools/programs/bench/cluster.h"

namespace mortar::realsim {
namespace {

using nlohmann::json;

std::uint64_t number(const json& object, const char* name) {
    const auto found = object.find(name);
    return found != object.end() && found->is_number() ? found->get<std::uint64_t>() : 0;
}
template <class Number>
Number narrow(const json& object, const char* name) {
    return static_cast<Number>(number(object, name));
}
json list(const json& object, const char* name) {
    return object.value(name, json::array());
}

// The only one that matches.
Result<json> ask_for(const std::string& address, const char* kind, const char* name_key,
                     const json& listed) {
    const std::string name = listed.value(name_key, std::string());
    const json answer = MORTAR_TRY(bench::get_json(
        address, fmt::format("/stats?{}={}", name_key, bench::percent_encoded(name))));
    const json found = list(answer, kind);
    if (found.empty()) return make_error(ErrorCode::NOT_FOUND, name + " is gone");
    return found.front();
}

Result<json> find_leader(const std::vector<std::string>& admin_addresses, ClusterStats& stats) {
    json newest;
    for (std::size_t i = 0; i < admin_addresses.size(); ++i) {
        const Result<json> answer = bench::get_json(admin_addresses[i], "/stats?node=self");
        if (!answer.ok()) continue;
        const json node = answer->value("node", json::object());
        const LeaderEpoch leader_epoch(narrow<std::uint32_t>(node, "leader_epoch"));
        const bool leads = node.contains("leader_id") && node["leader_id"] == node["node_id"];
        if (!leads || (!newest.is_null() && leader_epoch <= stats.leader_epoch)) continue;
        newest = node;
        stats.leader = i;
        stats.leader_epoch = leader_epoch;
    }
    if (newest.is_null()) return make_error(ErrorCode::NOT_FOUND, "nobody leads");
    return newest;
}

Result<void> read_topics(const std::string& address, ClusterStats& stats,
                         std::map<std::string, TopicId>& topics) {
    const json answer = MORTAR_TRY(bench::get_json(address, "/stats?topic=*&limit=1000"));
    for (const json& listed : list(answer, "topics")) {
        const json topic = MORTAR_TRY(ask_for(address, "topics", "topic", listed));
        const TopicId topic_id(narrow<std::uint32_t>(topic, "topic_id"));
        topics[topic.value("topic", std::string())] = topic_id;
        for (const json& partition : list(topic, "partition_list")) {
            const PartitionKey key{topic_id,
                                   PartitionIndex(narrow<std::uint16_t>(partition, "partition"))};
            if (partition.value("commit_seq", json()).is_null()) {
                stats.unsettled +=
                    fmt::format("{}/{}: not open; ", topic_id.value, key.partition.value);
                continue;
            }
            const std::uint64_t committed = number(partition, "commit_seq");
            stats.committed[key] = Sequence(committed);
            if (committed == number(partition, "last_seq")) continue;
            stats.unsettled +=
                fmt::format("{}/{}: committed {} of {}; ", topic_id.value, key.partition.value,
                            committed, number(partition, "last_seq"));
        }
    }
    return {};
}

Result<void> read_groups(const std::string& address, ClusterStats& stats,
                         const std::map<std::string, TopicId>& topics) {
    const json answer = MORTAR_TRY(bench::get_json(address, "/stats?group=*&limit=1000"));
    for (const json& listed : list(answer, "groups")) {
        const json told = MORTAR_TRY(ask_for(address, "groups", "group", listed));
        const auto topic = topics.find(told.value("topic", std::string()));
        if (topic == topics.end() || told["acknowledged"].is_null())
            return make_error(ErrorCode::NOT_FOUND, "a group is not known yet");
        GroupStats group;
        group.dead_letters = number(told, "dead_letters");
        sim::GroupView& view = group.view;
        view.leader_epoch = stats.leader_epoch;
        view.group = told.value("group", std::string());
        view.group_id = GroupId(narrow<std::uint16_t>(told, "group_id"));
        view.topic_id = topic->second;
        view.member_count = list(told, "members").size();
        view.totals.acknowledged = number(told, "acknowledged");
        view.totals.dead = view.totals.dlq = group.dead_letters;
        view.totals.parked = number(told, "parked");
        view.totals.dropped = number(told, "dropped");
        for (const json& partition : list(told, "partition_list")) {
            Delivery::PartitionState state;
            state.partition = PartitionIndex(narrow<std::uint16_t>(partition, "partition"));
            state.ack_floor = Sequence(number(partition, "ack_floor"));
            const auto committed = stats.committed.find({view.topic_id, state.partition});
            if (committed != stats.committed.end()) state.last_seq = committed->second;
            state.in_flight = number(partition, "in_flight");
            // Every group of a run begins with the first message.
            view.start_after.push_back(Sequence(0));
            view.partitions.push_back(state);
            const std::uint64_t last = state.last_seq.value_or(Sequence(0)).value;
            view.totals.committed += last;
            if (state.ack_floor == state.last_seq) continue;
            stats.unsettled +=
                fmt::format("{}/{}: ack_floor {} of {}, in flight {}; ", view.group,
                            state.partition.value, state.ack_floor.value, last, state.in_flight);
        }
        stats.groups.push_back(std::move(group));
    }
    return {};
}

}  // namespace

Result<ClusterStats> read_cluster_stats(const std::vector<std::string>& admin_addresses) {
    ClusterStats stats;
    const json node = MORTAR_TRY(find_leader(admin_addresses, stats));
    const std::string& address = admin_addresses[stats.leader];
    std::map<std::string, TopicId> topics;
    MORTAR_TRY(read_topics(address, stats, topics));
    MORTAR_TRY(read_groups(address, stats, topics));
    for (const json& follower : list(node, "followers")) {
        if (follower.value("is_in_sync", false) && number(follower, "lag_records") == 0) continue;
        stats.behind += fmt::format("node {} lags; ", number(follower, "node_id"));
    }
    return stats;
}

}  // namespace mortar::realsim
