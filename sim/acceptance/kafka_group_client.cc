#include "sim/acceptance/kafka_group_client.h"

#include <fmt/format.h>

#include "sim/base/phases.h"

namespace mortar::sim {

KafkaGroupClient::KafkaGroupClient(DrillCluster& cluster, std::string token)
    : cluster_(cluster),
      node_(cluster.world().add_node(fmt::format("client{}", cluster.world().nodes().size()))),
      token_(std::move(token)) {}

template <class Request>
Result<kafka_wire::ResponseTo<Request>> KafkaGroupClient::call(const Request& request) {
    const std::size_t leader = MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN))->index();
    kafka_wire::ResponseTo<Request> response;
    const auto exchange = [&](Fiber& fiber) -> Result<void> {
        KafkaConnection connection(node_, cluster_.rng());
        connection.use_newest_versions();
        MORTAR_TRY(
            connection.open(fiber, kafka_address(leader, cluster_.brokers().size()), token_));
        response = MORTAR_TRY(connection.call(fiber, request, seconds(5)));
        return {};
    };
    MORTAR_TRY(cluster_.call(node_, "a Kafka request gets a response", exchange));
    return response;
}

Result<kafka_wire::ProduceResponse::Partition> KafkaGroupClient::try_produce(
    const std::string& topic, const kafka_wire::Batch& batch) {
    const kafka_wire::ProduceRequest request{
        {}, -1, 5'000, {{topic, {{0, kafka_wire::encode_batch(batch)}}}}};
    return MORTAR_TRY(call(request)).topics.at(0).partitions.at(0);
}

Result<kafka_wire::InitProducerIdResponse> KafkaGroupClient::init_transactions(
    const std::string& id) {
    return call(kafka_wire::InitProducerIdRequest{id, 60'000});
}

Result<std::int64_t> KafkaGroupClient::produce(const std::string& topic,
                                               const kafka_wire::Batch& batch) {
    const kafka_wire::ProduceResponse::Partition stored = MORTAR_TRY(try_produce(topic, batch));
    MORTAR_TRY(
        cluster_.expect(Got(stored.status.code) == kafka_wire::NO_ERROR,
                        fmt::format("a batch is stored, but got error {}", stored.status.code)));
    return stored.offset;
}

Result<std::vector<kafka_wire::Batch>> KafkaGroupClient::fetch(const std::string& topic,
                                                               std::int64_t offset) {
    kafka_wire::FetchRequest request{.bytes_min = 1, .bytes_max = 1 << 20};
    kafka_wire::add_partition(request.topics, topic, {0, offset, request.bytes_max});
    const auto response = MORTAR_TRY(call(request));
    auto batches = kafka_wire::decode_batches(response.topics.at(0).partitions.at(0).batches)
                       .value_or(std::vector<kafka_wire::Batch>());
    MORTAR_TRY(cluster_.expect(!batches.empty(), "a Fetch returns records"));
    return batches;
}

Result<kafka_wire::PartitionCode> KafkaGroupClient::try_commit(const std::string& group,
                                                               const std::string& topic,
                                                               std::int64_t offset) {
    kafka_wire::OffsetCommitRequest request{{group}};
    kafka_wire::add_partition(request.topics, topic, {0, offset});
    const auto response = MORTAR_TRY(call(request));
    return response.topics.at(0).partitions.at(0);
}

Result<void> KafkaGroupClient::commit(const std::string& group, const std::string& topic,
                                      std::int64_t offset) {
    const kafka_wire::Code error = MORTAR_TRY(try_commit(group, topic, offset)).code;
    return cluster_.expect(
        Got(error) == kafka_wire::NO_ERROR,
        fmt::format("{} commits {}, but gets Kafka error {}", group, offset, error));
}

Result<kafka_wire::OffsetFetchResponse::Partition> KafkaGroupClient::committed(
    const std::string& group, const std::string& topic) {
    const kafka_wire::OffsetFetchRequest request{
        {{group, kafka_wire::Topics<std::int32_t>{{topic, {0}}}}}};
    const auto found = MORTAR_TRY(call(request)).groups.at(0);
    if (found.code != kafka_wire::NO_ERROR)
        return kafka_wire::OffsetFetchResponse::Partition{.code = found.code};
    return found.topics.at(0).partitions.at(0);
}

Result<kafka_wire::JoinGroupResponse> KafkaGroupClient::join(const std::string& group,
                                                             std::vector<std::string> topics,
                                                             Duration session_timeout) {
    kafka_wire::JoinGroupRequest request{
        .group = group,
        .session_timeout_ms = static_cast<std::int32_t>(session_timeout.to_ms()),
        .rebalance_timeout_ms = 600'000,
        .protocol_type = "consumer",
        .protocols = {{"range", kafka_wire::encode(kafka_wire::Subscription{std::move(topics)})}}};
    kafka_wire::JoinGroupResponse response = MORTAR_TRY(call(request));
    if (response.code != kafka_wire::MEMBER_ID_REQUIRED) return response;
    request.member.member_id = response.member_id;
    return call(request);
}

Result<void> KafkaGroupClient::sync(const kafka_wire::MemberClaim& member,
                                    const std::string& topic) {
    const kafka_wire::SyncGroupRequest request{
        member,
        {{member.member.member_id, kafka_wire::encode(kafka_wire::Assignment{{{topic, {0}}}})}},
        "consumer",
        "range"};
    const kafka_wire::Code error = MORTAR_TRY(call(request)).code;
    return cluster_.expect(Got(error) == kafka_wire::NO_ERROR,
                           fmt::format("a member syncs, but gets Kafka error {}", error));
}

Result<void> KafkaGroupClient::leave(const kafka_wire::MemberClaim& member) {
    const auto left =
        MORTAR_TRY(call(kafka_wire::LeaveGroupRequest{member.group, {{member.member.member_id}}}));
    return cluster_.expect(
        left.code == kafka_wire::NO_ERROR && left.members.at(0).code == kafka_wire::NO_ERROR,
        "a member leaves its group");
}

Result<std::size_t> KafkaGroupClient::member_count(const std::string& group) {
    const auto described =
        MORTAR_TRY(call(kafka_wire::DescribeGroupsRequest{{group}})).groups.at(0);
    MORTAR_TRY(cluster_.expect(
        Got(described.status.code) == kafka_wire::NO_ERROR,
        fmt::format("{} is described, but gets Kafka error {}", group, described.status.code)));
    return described.members.size();
}

}  // namespace mortar::sim
