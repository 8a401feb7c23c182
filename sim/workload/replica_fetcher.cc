#include "sim/workload/replica_fetcher.h"

#include "core/base/assert.h"
#include "sim/base/fetch_plan.h"

namespace mortar::sim {
namespace {

constexpr int FETCH_ROUNDS_MAX = 6;
constexpr Duration FOLLOWER_ERROR_BACKOFF = milliseconds(200);
constexpr std::int64_t BACKLOG_RECORDS_MIN = 32;

KafkaPartitions partitions_in(const kafka_wire::FetchRequest& request) {
    KafkaPartitions partitions;
    for (const auto& topic : request.topics) {
        for (const kafka_wire::FetchRequest::Partition& partition : topic.partitions)
            partitions.emplace(topic.name, partition.index);
    }
    return partitions;
}

bool shows_backlog(const kafka_wire::FetchRequest& request,
                   const kafka_wire::FetchResponse& response) {
    std::map<KafkaPartition, std::int64_t> offsets;
    for (const auto& topic : request.topics) {
        for (const kafka_wire::FetchRequest::Partition& partition : topic.partitions)
            offsets[{topic.name, partition.index}] = partition.offset;
    }
    for (const auto& topic : response.topics) {
        for (const kafka_wire::FetchResponse::Partition& fetched : topic.partitions) {
            const auto asked = offsets.find({topic.name, fetched.index});
            if (asked != offsets.end() && fetched.end >= asked->second + BACKLOG_RECORDS_MIN)
                return true;
        }
    }
    return false;
}

}  // namespace

ReplicaFetcher::ReplicaFetcher(SimNode& node, Rng& rng, Options options)
    : node_(node), rng_(rng), options_(options) {
    // A stream of its own, so that a run without followers' reads draws what it always has.
    Rng traits = node.world().stream(node.name(), "replicas");
    habit_ = traits.one_in(10) ? Habit::IGNORES_REPLICAS : static_cast<Habit>(traits.below(2));
    rack_ = rack_of(traits.below(3));
}

Result<kafka_wire::FetchResponse> ReplicaFetcher::fetch(Fiber& fiber, KafkaConnection& leader,
                                                        Fetch request) {
    if (std::exchange(leader_address_, leader.address()) != leader.address()) replicas_.clear();
    if (leader.version_of(kafka_wire::api::FETCH) < 11) replicas_.clear();
    if (options_.has_racks) request.rack = rack_;
    kafka_wire::FetchResponse results;
    for (int round = 0; round < FETCH_ROUNDS_MAX; ++round) {
        const KafkaPartitions open = MORTAR_TRY(ask_once(fiber, leader, request, results));
        if (open.empty() || results.code != kafka_wire::NO_ERROR) return results;
        for (const auto& topic : std::exchange(request.topics, {})) {
            for (const Fetch::Partition& partition : topic.partitions) {
                if (open.contains({topic.name, partition.index}))
                    kafka_wire::add_partition(request.topics, topic.name, partition);
            }
        }
        if (std::exchange(must_back_off_, false))
            MORTAR_TRY(
                node_.scheduler().sleep_until(fiber, node_.clock().now() + FOLLOWER_ERROR_BACKOFF));
    }
    return make_error(ErrorCode::QUORUM_LOST, "no broker serves a partition of the Fetch");
}

Result<KafkaPartitions> ReplicaFetcher::ask_once(Fiber& fiber, KafkaConnection& leader,
                                                 const Fetch& request,
                                                 kafka_wire::FetchResponse& results) {
    Fetch empty = request;
    empty.topics.clear();
    std::map<std::int32_t, Fetch> parts;
    for (const auto& topic : request.topics) {
        for (const Fetch::Partition& partition : topic.partitions) {
            const auto replica = replicas_.find({topic.name, partition.index});
            const std::int32_t node_id = replica == replicas_.end() ? LEADER : replica->second;
            kafka_wire::add_partition(parts.try_emplace(node_id, empty).first->second.topics,
                                      topic.name, partition);
        }
    }
    std::map<std::int32_t, Result<void>> sent;
    // Real clients fetch from each broker on its own. This one waits for all, so an idle follower must not hold up a backlog.
    const bool is_in_hurry = std::exchange(leader_has_backlog_, false);
    for (auto& [node_id, part] : parts) {
        if (is_in_hurry && node_id != LEADER) part.wait_ms_max = 0;
        sent.emplace(node_id, send(fiber, leader, node_id, part));
    }
    const MonoTime deadline =
        node_.clock().now() + milliseconds(request.wait_ms_max) + options_.timeout;
    KafkaPartitions open;
    Result<void> at_leader;
    for (const auto& [node_id, part] : parts) {
        Source& source = sources_[node_id];
        KafkaConnection& connection = node_id == LEADER ? leader : *source.connection;
        const Result<kafka_wire::FetchResponse> response =
            sent.at(node_id).ok() ? connection.receive<Fetch>(fiber, deadline)
                                  : sent.at(node_id).error();
        if (response.is(ErrorCode::MALFORMED_PAYLOAD)) return response.error();
        if (!response.ok() && node_id == LEADER) {
            at_leader = response.error();
        } else if (!response.ok()) {
            MORTAR_SOMETIMES(true, "follower fetch: a client loses its follower");
            connection.close();
            std::erase_if(replicas_,
                          [id = node_id](const auto& each) { return each.second == id; });
            open.merge(partitions_in(part));
        } else if (!source.session.on_response(*response) && node_id != LEADER) {
            open.merge(partitions_in(part));
        } else {
            if (response->code != kafka_wire::NO_ERROR) results.code = response->code;
            if (node_id == LEADER) leader_has_backlog_ = shows_backlog(part, *response);
            for (const auto& topic : response->topics) {
                for (const kafka_wire::FetchResponse::Partition& fetched : topic.partitions) {
                    if (take(node_id, {topic.name, fetched.index}, fetched)) {
                        kafka_wire::add_partition(results.topics, topic.name, fetched);
                    } else {
                        open.emplace(topic.name, fetched.index);
                    }
                }
            }
        }
    }
    MORTAR_TRY(at_leader);
    return open;
}

Result<void> ReplicaFetcher::send(Fiber& fiber, KafkaConnection& leader, std::int32_t node_id,
                                  Fetch request) {
    Source& source = sources_[node_id];
    if (on_asking)
        on_asking(node_id == LEADER ? std::nullopt : std::optional<std::size_t>(node_id - 1));
    if (node_id != LEADER) {
        if (source.connection == nullptr)
            source.connection = std::make_unique<KafkaConnection>(node_, rng_);
        if (!source.connection->is_open())
            MORTAR_TRY(source.connection->open(fiber, address_of(node_id)));
        const int version = leader.version_of(kafka_wire::api::FETCH);
        source.connection->topic_ids() = leader.topic_ids();
        source.connection->draw_version(kafka_wire::api::FETCH, version, version);
    }
    if (options_.uses_sessions) request = source.session.shorten(std::move(request));
    return (node_id == LEADER ? leader : *source.connection).send(fiber, std::move(request));
}

bool ReplicaFetcher::take(std::int32_t node_id, const KafkaPartition& partition,
                          const kafka_wire::FetchResponse::Partition& fetched) {
    if (fetched.code == kafka_wire::NO_ERROR && fetched.preferred_replica >= 0) {
        if (address_of(fetched.preferred_replica) == leader_address_) {
            replicas_.erase(partition);
        } else if (habit_ != Habit::IGNORES_REPLICAS) {
            replicas_[partition] = fetched.preferred_replica;
        }
        return false;
    }
    if (node_id == LEADER || fetched.code == kafka_wire::NO_ERROR) return true;
    if (habit_ == Habit::RETURNS_AFTER_ERRORS) {
        replicas_.erase(partition);
    } else {
        must_back_off_ = true;
    }
    return false;
}

std::string ReplicaFetcher::address_of(std::int32_t node_id) const {
    return kafka_address(static_cast<std::size_t>(node_id - 1), options_.broker_count);
}

}  // namespace mortar::sim
