// Trial: a cluster, its model, and the conversation that compares them. The steps of the model test work on it.
// Shape: the model knows times only to within DEADLINE_MARGIN, so no request about a group is sent that near a deadline.
#pragma once

#include <array>

#include "sim/kafka/cluster_model.h"
#include "sim/kafka/conversation.h"

namespace mortar::sim::kafka_wire {

inline constexpr Duration DEADLINE_MARGIN = milliseconds(40);
// On average. Half of it is longer than a round trip, so that a response that has waited for no sync shows.
inline constexpr Duration TRIAL_SYNC_TIME = milliseconds(2);
inline constexpr std::int32_t DEFAULT_PARTITION_COUNT = 2;
inline constexpr std::uint32_t TRIAL_RETENTION_MINUTES = 1;  // in the test of expiry
// For Kafka clients, a.1.dlq is a topic like any other.
inline constexpr std::array TRIAL_TOPICS = {"a.1", "a.1.dlq", "a.2", "b"};
inline constexpr std::array TRIAL_GROUPS = {"g1", "g2", "h"};
// It is never created. Its id is that of the topic that was deleted last.
inline constexpr const char* GONE_TOPIC = "gone";

struct Trial {
    Trial(DrillCluster& drill_cluster, const std::string& host)
        : cluster(drill_cluster), rng(cluster.rng()), talk(cluster, host) {}

    MonoTime now() const { return cluster.world().now(); }
    bool goes_on() const { return talk.verdict().ok(); }
    // The followers have had the time to find the leader.
    bool is_settled() const;
    // The request that was answered last has changed what is stored.
    void expect_synced();

    std::int32_t number(std::int64_t low, std::int64_t high) {
        return static_cast<std::int32_t>(rng.between(low, high));
    }
    template <class Range>
    const auto& any_of(const Range& range) {
        return *std::next(range.begin(), rng.between(0, std::ssize(range) - 1));
    }
    template <class Value>
    Value one_of(std::initializer_list<Value> values) {
        return any_of(values);
    }
    std::string unique_text() { return "v" + std::to_string(++text_count); }
    // These are never empty, and now and then name what does not exist.
    Names draw_topics();
    std::vector<std::string> draw_groups();
    std::vector<TopicPartition> draw_partitions();
    std::vector<TopicPartition> all_partitions() const;

    BrokerAddress endpoint(std::size_t broker) const;
    // From the leader's catalog. Null if it has none.
    const Topic* native_topic(const std::string& name) const;
    // The name gets an id that no topic has.
    void forget_topic_id(const std::string& name);

    // With all rights, to the leader, in the newest version.
    Route direct(const Api& api) const { return {0, leader, api.version_max}; }
    Route draw_route(const Api& api, int version_min = 0);
    // For a request that every node serves.
    Route draw_route_to_any(const Api& api, int version_min = 0);
    // The error of a request about a group, whatever it asks.
    Code group_error(Route route, Need need, const std::string& group) const;

    DrillCluster& cluster;
    Rng& rng;
    Conversation talk;
    ClusterModel model;
    bool creates_by_use = false;
    bool has_modern_groups = false;
    bool has_transactions = false;
    std::size_t leader = 0;
    MonoTime leads_since;
    std::map<RequestId, ExchangePtr> waiting;  // JoinGroup and SyncGroup
    std::set<RequestId> cut_off;               // those that lost their right while they waited
    std::map<std::string, MemberClaim> known_members;  // by id, also those that are gone
    std::set<std::int64_t> producer_ids;
    std::uint64_t text_count = 0;
};

Topics<std::int32_t> by_topic(const std::vector<TopicPartition>& partitions);

// Without the fields that this version lacks.
template <class Request>
Request as_sent(Request request, Route route) {
    const TopicIds ids = invent_topic_ids(kind_of<Request>(), &request, route.version);
    const Encoding encoding = API_OF<Request>.encoding(route.version, ids);
    return decode<Request>(encode(request, encoding), encoding).value();
}

}  // namespace mortar::sim::kafka_wire
