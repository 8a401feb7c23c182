#include "sim/workload/kafka_episode.h"

#include <fmt/format.h>

#include "sim/base/kafka_codec.h"
#include "sim/workload/drawn_settings.h"
#include "sim/workload/episodes.h"
#include "sim/workload/workload.h"

namespace mortar::sim {

std::vector<std::unique_ptr<Episode>> make_kafka_episodes(RunState& state) {
    const auto progress = std::make_shared<KafkaProgress>();
    std::vector<std::unique_ptr<Episode>> episodes;
    for (std::size_t i = 0; i < state.params["kafka_producers"]; ++i)
        episodes.push_back(make_kafka_producer(state, i, progress));
    for (std::size_t i = 0; i < state.params["kafka_members"]; ++i)
        episodes.push_back(make_kafka_consumer(state, i, progress));
    if (state.params["overload"] != 0 && state.is_cluster() && state.has_faults())
        episodes.push_back(make_overload_episode(state, progress));
    return episodes;
}

KafkaEpisode::KafkaEpisode(RunState& state, const std::string& name,
                           std::shared_ptr<KafkaProgress> progress)
    : Episode(state, name), progress_(std::move(progress)), route_(rng_, state.brokers.size()) {
    for (const std::string& topic : {std::string(KAFKA_TOPIC), topic_name(0)}) {
        for (std::uint64_t i = 0; i < state.params["partitions"]; ++i)
            partitions_.emplace_back(topic, static_cast<std::int32_t>(i));
    }
}

Result<void> KafkaEpisode::repeat(Fiber& fiber, const char* goal,
                                  const std::function<Result<bool>()>& step) {
    const MonoTime deadline = after(patience());
    std::string last_error = "none";
    while (node_.clock().now() < deadline) {
        const Result<bool> is_done = step();
        if (is_done.ok() && *is_done) return {};
        if (is_done.ok()) continue;
        if (is_done.is(ErrorCode::DAMAGED) || is_done.is(ErrorCode::MALFORMED_PAYLOAD) ||
            is_done.is(ErrorCode::AUTH_FAILED))
            return is_done.error();
        last_error = fmt::format("{}, {} ms before", is_done.error().to_string(),
                                 (deadline - node_.clock().now()).to_ms());
        route_.on_error(is_done.error());
        disconnect();
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(20, 300))));
    }
    return make_error(ErrorCode::TIMED_OUT,
                      fmt::format("it cannot {}; last error: {}", goal, last_error));
}

Result<void> KafkaEpisode::find_leader(Fiber& fiber) {
    if (leader_.is_open()) return {};
    MORTAR_TRY(route_.connect_to_any(fiber, leader_));
    if (!progress_->has_topic) MORTAR_TRY(create_kafka_topic(fiber));
    const auto metadata =
        MORTAR_TRY(route_.ask_metadata(fiber, leader_, {{KAFKA_TOPIC}, {topic_name(0)}}));
    std::set<std::int32_t> leaders;
    for (const kafka_wire::MetadataResponse::Topic& topic : metadata.topics) {
        MORTAR_TRY(check("Metadata", topic.code));
        leader_.topic_ids().learn(topic.name.value(), topic.id);
        if (topic.partitions.size() != state_.params["partitions"])
            return make_error(ErrorCode::DAMAGED, "Metadata miscounts " + *topic.name);
        for (const kafka_wire::MetadataResponse::Partition& partition : topic.partitions) {
            MORTAR_TRY(check("Metadata", partition.code));
            leaders.insert(partition.leader);
        }
    }
    if (leaders.size() != 1) return make_error(ErrorCode::DAMAGED, "Metadata has several leaders");
    return route_.connect_to_node(fiber, leader_, metadata, *leaders.begin());
}

Result<void> KafkaEpisode::create_kafka_topic(Fiber& fiber) {
    kafka_wire::CreateTopicsRequest request{
        .topics = {{KAFKA_TOPIC, static_cast<std::int32_t>(state_.params["partitions"])}},
        .timeout_ms = 3'000};
    request.topics[0].configs = draw_topic_settings(state_.params, rng_);
    const kafka_wire::Code error =
        MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).status.code;
    if (error != kafka_wire::TOPIC_ALREADY_EXISTS) MORTAR_TRY(check("CreateTopics", error));
    progress_->has_topic = true;
    return {};
}

}  // namespace mortar::sim
