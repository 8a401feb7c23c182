// What tools ask about the cluster, and the tokens with which clients log in.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/client/tokens.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/kafka_codec.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::array SENT_APIS = {api::SASL_HANDSHAKE,
                                  api::SASL_AUTHENTICATE,
                                  api::METADATA,
                                  api::INIT_PRODUCER_ID,
                                  api::ADD_PARTITIONS_TO_TXN,
                                  api::ADD_OFFSETS_TO_TXN,
                                  api::TXN_OFFSET_COMMIT,
                                  api::END_TXN,
                                  api::WRITE_TXN_MARKERS,
                                  api::DESCRIBE_TRANSACTIONS,
                                  api::LIST_TRANSACTIONS,
                                  api::PRODUCE,
                                  api::FETCH,
                                  api::LIST_OFFSETS,
                                  api::OFFSET_FOR_LEADER_EPOCH,
                                  api::FIND_COORDINATOR,
                                  api::JOIN_GROUP,
                                  api::SYNC_GROUP,
                                  api::HEARTBEAT,
                                  api::LEAVE_GROUP,
                                  api::CONSUMER_GROUP_HEARTBEAT,
                                  api::CONSUMER_GROUP_DESCRIBE,
                                  api::OFFSET_COMMIT,
                                  api::OFFSET_FETCH,
                                  api::OFFSET_DELETE,
                                  api::DESCRIBE_GROUPS,
                                  api::LIST_GROUPS,
                                  api::DELETE_GROUPS,
                                  api::CREATE_TOPICS,
                                  api::CREATE_PARTITIONS,
                                  api::DELETE_TOPICS,
                                  api::DELETE_RECORDS,
                                  api::DESCRIBE_CONFIGS,
                                  api::ALTER_CONFIGS,
                                  api::INCREMENTAL_ALTER_CONFIGS,
                                  api::API_VERSIONS,
                                  api::DESCRIBE_CLUSTER,
                                  api::DESCRIBE_LOG_DIRS,
                                  api::DESCRIBE_QUORUM,
                                  api::DESCRIBE_PRODUCERS,
                                  api::ELECT_LEADERS,
                                  api::LIST_PARTITION_REASSIGNMENTS,
                                  api::DESCRIBE_CLIENT_QUOTAS,
                                  api::DESCRIBE_ACLS,
                                  api::CREATE_ACLS,
                                  api::DELETE_ACLS,
                                  api::DESCRIBE_USER_SCRAM_CREDENTIALS,
                                  api::ALTER_USER_SCRAM_CREDENTIALS,
                                  api::SHARE_GROUP_HEARTBEAT,
                                  api::SHARE_GROUP_DESCRIBE,
                                  api::SHARE_FETCH,
                                  api::SHARE_ACKNOWLEDGE,
                                  api::DESCRIBE_SHARE_GROUP_OFFSETS,
                                  api::ALTER_SHARE_GROUP_OFFSETS,
                                  api::DELETE_SHARE_GROUP_OFFSETS};

Code monitor_error(const Trial& trial, Route route) {
    return trial.model.may_monitor(route.token) ? NO_ERROR : CLUSTER_AUTHORIZATION_FAILED;
}

void describe_cluster(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::DESCRIBE_CLUSTER);
    DescribeClusterResponse predicted{
        .status = {NO_ERROR}, .controller = trial.endpoint(trial.leader).node_id, .operations = 0};
    for (std::size_t broker = 0; broker < trial.cluster.brokers().size(); ++broker)
        predicted.brokers.push_back(trial.endpoint(broker));
    for (const std::int8_t operation : operations_on(acl::CLUSTER))
        predicted.operations |=
            trial.model.may_on_cluster(route.token, operation) ? 1 << operation : 0;
    if (trial.model.users.contains(route.token) && !trial.model.may_monitor(route.token))
        predicted.operations = 0;
    trial.talk.check(route, DescribeClusterRequest{.wants_operations = true}, predicted);
}

void describe_quorum(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::DESCRIBE_QUORUM);
    const std::string topic = "__cluster_metadata";
    DescribeQuorumResponse::Partition quorum{0, {NO_ERROR}, trial.endpoint(trial.leader).node_id};
    for (std::size_t broker = 0; broker < trial.cluster.brokers().size(); ++broker)
        quorum.voters.push_back({trial.endpoint(broker).node_id});
    DescribeQuorumResponse predicted{{monitor_error(trial, route)}};
    if (predicted.status.code == NO_ERROR) add_partition(predicted.topics, topic, quorum);
    auto seen = trial.talk.call(route, DescribeQuorumRequest{{{topic, {0}}}});
    for (auto& [name, partitions, topic_id] : seen.topics) {
        for (DescribeQuorumResponse::Partition& each : partitions)
            std::ranges::sort(each.voters, {}, &DescribeQuorumResponse::Replica::node_id);
    }
    trial.talk.compare(predicted, seen);
}

// A partition takes at least the bytes of its values. A follower may not have them yet.
void describe_log_dirs(Trial& trial) {
    Route route = trial.draw_route(api::DESCRIBE_LOG_DIRS);
    route.broker = trial.leader;
    const bool wants_all = trial.rng.one_in(2);
    std::vector<TopicPartition> asked =
        wants_all ? trial.all_partitions() : trial.draw_partitions();
    if (!wants_all && trial.rng.one_in(3)) asked.clear();
    auto seen = trial.talk.call(
        route, wants_all ? DescribeLogDirsRequest() : DescribeLogDirsRequest{by_topic(asked)});
    std::map<TopicPartition, std::int64_t> sizes;
    for (DescribeLogDirsResponse::Directory& directory : seen.directories) {
        std::ranges::sort(directory.topics, {}, &ByTopic<DescribeLogDirsResponse::Partition>::name);
        for (const auto& [name, partitions, topic_id] : directory.topics) {
            for (const auto& [index, size_bytes] : partitions)
                sizes[{name, index}] = size_bytes;
        }
    }
    DescribeLogDirsResponse::Directory directory;
    for (const TopicPartition& partition : asked) {
        if (trial.model.partition_error(0, Need::SEE, partition) != NO_ERROR) continue;
        const ModelPartition& log = trial.model.partition(partition);
        std::int64_t sent_bytes = 0;
        for (const auto& [end, batch] : log.batches)
            sent_bytes += batch.base_offset >= log.start ? std::ssize(batch.sent) : 0;
        add_partition(directory.topics, partition.first,
                      {partition.second, std::max(sizes[partition], sent_bytes)});
    }
    DescribeLogDirsResponse predicted{monitor_error(trial, route)};
    if (predicted.code == NO_ERROR) predicted.directories = {directory};
    trial.talk.compare(predicted, seen);
}

void describe_producers(Trial& trial) {
    const Route route = trial.draw_route(api::DESCRIBE_PRODUCERS);
    const std::vector<TopicPartition> asked = trial.draw_partitions();
    DescribeProducersResponse predicted;
    for (const TopicPartition& partition : asked) {
        DescribeProducersResponse::Partition result{
            partition.second,
            {leader_error(trial, api::DESCRIBE_PRODUCERS, route, Need::CONSUME, partition)}};
        if (result.status.code == NO_ERROR) {
            for (const auto& [id, sequence] : trial.model.partition(partition).last_sequences)
                result.producers.push_back({id, 0, sequence});
        }
        add_partition(predicted.topics, partition.first, result);
    }
    auto seen = trial.talk.call(route, DescribeProducersRequest{by_topic(asked)});
    for (auto& [name, partitions, topic_id] : seen.topics) {
        for (DescribeProducersResponse::Partition& each : partitions)
            std::ranges::sort(each.producers, {},
                              &DescribeProducersResponse::Producer::producer_id);
    }
    trial.talk.compare(predicted, seen);
}

void elect_leaders(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::ELECT_LEADERS);
    const std::vector<TopicPartition> asked = trial.draw_partitions();
    ElectLeadersResponse predicted{
        trial.model.is_administrator(route.token) ? NO_ERROR : CLUSTER_AUTHORIZATION_FAILED};
    for (const TopicPartition& partition : asked) {
        const Code error = predicted.code != NO_ERROR
                               ? predicted.code
                               : trial.model.partition_error(0, Need::SEE, partition);
        add_partition(predicted.topics, partition.first,
                      {partition.second, {error == NO_ERROR ? ELECTION_NOT_NEEDED : error}});
    }
    trial.talk.check(route, ElectLeadersRequest{.topics = by_topic(asked)}, predicted);
}

void ask_for_empty_lists(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::LIST_PARTITION_REASSIGNMENTS);
    trial.talk.check(route, ListPartitionReassignmentsRequest(), {{monitor_error(trial, route)}});
    const Route other = trial.draw_route_to_any(api::DESCRIBE_CLIENT_QUOTAS);
    DescribeClientQuotasResponse predicted{
        {trial.model.cluster_error(other.token, acl::DESCRIBE_CONFIGS)}};
    if (predicted.status.ok()) predicted.entries.emplace();
    trial.talk.check(other, DescribeClientQuotasRequest(), predicted);
}

// The id is never created, because its timeout is too long. Rights come before that.
void name_a_transaction(Trial& trial, Route route) {
    const std::string id = TRIAL_GROUPS.front();
    const auto error_with = [&](Need need, Code if_allowed) {
        if (!trial.model.may_name_transaction(route.token, need, id))
            return TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        return route.broker == trial.leader ? if_allowed : NOT_COORDINATOR;
    };
    trial.talk.check(route, InitProducerIdRequest{id, INT32_MAX},
                     {error_with(Need::PUBLISH, INVALID_TRANSACTION_TIMEOUT)});
    trial.talk.check(route, EndTxnRequest{{id, {1, 0}}},
                     {error_with(Need::PUBLISH, INVALID_PRODUCER_ID_MAPPING)});
    route.version = 0;
    trial.talk.check(route, DescribeTransactionsRequest{{id}},
                     {{{error_with(Need::SEE, TRANSACTIONAL_ID_NOT_FOUND), id}}});
}

Permissions draw_permissions(Trial& trial) {
    const auto draw_patterns = [&trial](std::uint64_t one_in) {
        using Patterns = Permissions::Patterns;
        return trial.rng.one_in(one_in)
                   ? trial.one_of({Patterns{"*"}, Patterns{"a.*"}, Patterns{"a.1*"},
                                   Patterns{std::string("a.1"), std::string("b")}})
                   : Patterns();
    };
    Permissions rights{
        draw_patterns(3), draw_patterns(2), draw_patterns(2), {}, trial.rng.one_in(5)};
    if (rights.pattern_count() == 0 && !rights.monitor) rights.consume = draw_patterns(1);
    if (trial.rng.one_in(2) && !(rights.consume.empty() && rights.administer.empty()))
        rights.groups = {trial.one_of({"g*", "g1", "h", "*"})};
    return rights;
}

void add_token(Trial& trial, TestClient& owner) {
    const std::size_t token = trial.model.tokens.size() + trial.model.revoked_tokens.size();
    const Permissions rights = draw_permissions(trial);
    const Result<std::string> secret = owner.create_token(fmt::format("token{}", token), rights);
    if (!trial.talk.require(secret.ok() ? Result<void>() : secret.error())) return;
    trial.talk.add_token(
        *secret,
        fmt::format("publish {} consume {} administer {} groups {} monitor {}", rights.publish,
                    rights.consume, rights.administer, rights.groups, rights.monitor));
    trial.model.tokens[token] = rights;
}

}  // namespace

void check_api_versions(Trial& trial) {
    ApiVersionsResponse predicted;
    for (const Api& api : SENT_APIS)
        predicted.apis.push_back({.key = api.key, .version_max = api.version_max});
    auto seen = trial.talk.call(trial.draw_route(api::API_VERSIONS), ApiVersionsRequest());
    for (auto* response : {&predicted, &seen})
        std::ranges::sort(response->apis, {}, &ApiVersionsResponse::Served::key);
    trial.talk.note("the model must send every API and version that is announced");
    trial.talk.compare(predicted, seen);
}

void step_inspect_cluster(Trial& trial) {
    if (trial.is_settled())
        trial.one_of({describe_cluster, describe_quorum, describe_log_dirs, describe_producers,
                      elect_leaders, ask_for_empty_lists})(trial);
}

void step_init_producer(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::INIT_PRODUCER_ID);
    if (trial.rng.one_in(4)) return name_a_transaction(trial, route);
    if (const ClusterModel& model = trial.model;
        model.users.contains(route.token) &&
        !model.may_on_cluster(route.token, acl::IDEMPOTENT_WRITE) &&
        !model.acls.allows_some_topic(model.users.at(route.token), acl::WRITE))
        return trial.talk.check(route, InitProducerIdRequest{{}, INT32_MAX},
                                {CLUSTER_AUTHORIZATION_FAILED});
    const auto given = trial.talk.call(route, InitProducerIdRequest{{}, INT32_MAX});
    trial.talk.expect(given.code == NO_ERROR && given.producer_id >= 0 &&
                          trial.producer_ids.insert(given.producer_id).second,
                      "each producer gets a new id");
}

void add_tokens(Trial& trial) {
    TestClient owner(trial.cluster);
    for (int i = 0; i < 5; ++i)
        add_token(trial, owner);
}

void step_replace_token(Trial& trial) {
    Route route = trial.draw_route_to_any(api::METADATA);
    route.token = trial.any_of(trial.model.tokens).first;
    const auto is_its = [&route](const auto& each) {
        return each.second->route.token == route.token;
    };
    if (route.token == 0 || std::ranges::any_of(trial.waiting, is_its)) return;
    const MetadataRequest request{std::vector<MetadataRequest::Topic>(), false};
    route.has_session = true;
    trial.talk.call(route, request);
    TestClient owner(trial.cluster);
    trial.talk.expect(owner.run(client::revoke_token, fmt::format("token{}", route.token)).ok(),
                      "a token can be revoked");
    trial.model.revoked_tokens.insert(trial.model.tokens.extract(route.token));
    add_token(trial, owner);
    follow_rights_change(trial);
    pass_time(trial, milliseconds(300));
    for (const char* rule :
         {"revoking a token closes its connections", "a revoked token cannot log in"}) {
        const ExchangePtr exchange = trial.talk.send(route, request);
        trial.talk.expect(
            trial.talk.await(*exchange, Conversation::PATIENCE) && !exchange->body.ok(), rule);
    }
}

}  // namespace mortar::sim::kafka_wire
