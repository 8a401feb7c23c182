#include "sim/kafka/trial.h"

#include <algorithm>

namespace mortar::sim::kafka_wire {

Topics<std::int32_t> by_topic(const std::vector<TopicPartition>& partitions) {
    Topics<std::int32_t> topics;
    for (const auto& [name, index] : partitions)
        add_partition(topics, name, index);
    return topics;
}

bool Trial::is_settled() const {
    return now() > leads_since + seconds(2);
}

void Trial::expect_synced() {
    talk.expect(talk.last_duration() >= TRIAL_SYNC_TIME / 2,
                "a change is acknowledged only after it is synced");
}

Names Trial::draw_topics() {
    Names names;
    do {
        names.insert(rng.one_in(16) ? GONE_TOPIC : any_of(TRIAL_TOPICS));
    } while (rng.one_in(3));
    return names;
}

std::vector<std::string> Trial::draw_groups() {
    Names names;
    do {
        names.insert(any_of(TRIAL_GROUPS));
    } while (rng.one_in(3));
    return {names.begin(), names.end()};
}

std::vector<TopicPartition> Trial::draw_partitions() {
    std::set<TopicPartition> partitions;
    for (const std::string& name : draw_topics()) {
        const std::int64_t count =
            model.topics.contains(name) ? std::ssize(model.topics[name].partitions) : 1;
        do {
            partitions.emplace(name, rng.one_in(16)
                                         ? one_of<std::int64_t>({-1, count, count, 65'536})
                                         : rng.between(0, count - 1));
        } while (rng.one_in(2));
    }
    return {partitions.begin(), partitions.end()};
}

std::vector<TopicPartition> Trial::all_partitions() const {
    std::vector<TopicPartition> partitions;
    for (const auto& [name, topic] : model.topics) {
        for (std::int32_t index = 0; index < std::ssize(topic.partitions); ++index)
            partitions.emplace_back(name, index);
    }
    return partitions;
}

BrokerAddress Trial::endpoint(std::size_t broker) const {
    return {static_cast<std::int32_t>(broker + 1), broker_name(broker, cluster.brokers().size()),
            KAFKA_PORT};
}

const Topic* Trial::native_topic(const std::string& name) const {
    return cluster.brokers()[leader]->broker()->catalog().find_topic(name == "a.1.dlq" ? "a.1~dlq"
                                                                                       : name);
}

void Trial::forget_topic_id(const std::string& name) {
    const std::int64_t high = rng.between(1, 9);
    talk.topic_ids().learn(name, make_uuid(high, rng.between(1, INT64_MAX)));
}

Route Trial::draw_route(const Api& api, int version_min) {
    Route route = draw_route_to_any(api, version_min);
    if (!rng.one_in(12)) route.broker = leader;
    return route;
}

Route Trial::draw_route_to_any(const Api& api, int version_min) {
    Route route = direct(api);
    if (rng.one_in(2)) route.token = any_of(model.tokens).first;
    if (!model.users.empty() && !rng.one_in(4)) route.token = any_of(model.users).first;
    if (is_settled()) route.broker = rng.below(cluster.brokers().size());
    if (!rng.one_in(4))
        route.version = number(std::max<int>(version_min, api.version_min), api.version_max);
    return route;
}

Code Trial::group_error(Route route, Need need, const std::string& group) const {
    if (route.broker != leader && model.may_name_group(route.token, need, group))
        return NOT_COORDINATOR;
    if (!model.may_use_topics_of(route.token, need, group)) return GROUP_AUTHORIZATION_FAILED;
    return model.worker_group_error(route.token, need, group);
}

}  // namespace mortar::sim::kafka_wire
