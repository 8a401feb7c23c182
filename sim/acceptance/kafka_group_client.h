// KafkaGroupClient: a Kafka client of a DrillCluster with one token. Each call connects to the leader, and runs the world until
// it has its response.
// Errors: those of the connection. Kafka's error codes are results, so that a test can expect one.
#pragma once

#include "sim/base/kafka_codec.h"
#include "sim/drill/drill_cluster.h"
#include "sim/image/kafka_batch.h"
#include "sim/workload/kafka_connection.h"

namespace mortar::sim {

class KafkaGroupClient {
  public:
    explicit KafkaGroupClient(DrillCluster& cluster, std::string token = CLIENT_TOKEN);

    // These use partition 0.
    // Returns its base offset.
    Result<std::int64_t> produce(const std::string& topic, const kafka_wire::Batch& batch);
    Result<kafka_wire::ProduceResponse::Partition> try_produce(const std::string& topic,
                                                               const kafka_wire::Batch& batch);
    Result<kafka_wire::InitProducerIdResponse> init_transactions(const std::string& id);
    Result<std::vector<kafka_wire::Batch>> fetch(const std::string& topic, std::int64_t offset);
    Result<kafka_wire::PartitionCode> try_commit(const std::string& group, const std::string& topic,
                                                 std::int64_t offset);
    Result<void> commit(const std::string& group, const std::string& topic, std::int64_t offset);
    Result<kafka_wire::OffsetFetchResponse::Partition> committed(const std::string& group,
                                                                 const std::string& topic);

    // As a new member.
    Result<kafka_wire::JoinGroupResponse> join(const std::string& group,
                                               std::vector<std::string> topics,
                                               Duration session_timeout = seconds(600));
    // As the leader of a group without other members. It takes partition 0.
    Result<void> sync(const kafka_wire::MemberClaim& member, const std::string& topic);
    Result<void> leave(const kafka_wire::MemberClaim& member);
    Result<std::size_t> member_count(const std::string& group);

  private:
    template <class Request>
    Result<kafka_wire::ResponseTo<Request>> call(const Request& request);

    DrillCluster& cluster_;
    SimNode& node_;
    std::string token_;
};

}  // namespace mortar::sim
