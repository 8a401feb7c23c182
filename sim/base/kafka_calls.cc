#include "sim/base/kafka_calls.h"

namespace mortar::sim {

KafkaPartitions to_partition_set(const kafka_wire::Topics<std::int32_t>& topics) {
    KafkaPartitions partitions;
    for (const auto& topic : topics) {
        for (const std::int32_t index : topic.partitions)
            partitions.emplace(topic.name, index);
    }
    return partitions;
}

// The response to a request is never seen if its connection is reset first.
bool KafkaCall::may_follow(const KafkaCall& other) const {
    constexpr Duration COORDINATOR_WAIT_MAX = seconds(10);
    return answer > other.arrival && arrived_at + COORDINATOR_WAIT_MAX > other.arrived_at;
}

}  // namespace mortar::sim
