// ModelTransaction: what Kafka's coordinator keeps for a transactional id, and what its current producer keeps.
// Source: KIP-98, KIP-360, KIP-447 and KIP-890. Unlike in Kafka, a transaction is complete when its end is acknowledged, and has
//         markers only where it has records.
#pragma once

#include "sim/base/kafka_codec.h"
#include "sim/kafka/target_rules.h"

namespace mortar::sim::kafka_wire {

struct ModelTransaction {
    static constexpr const char* GROUP = "h";

    std::string id;
    Producer producer = {};
    std::vector<Producer> zombies = {};  // replaced by another producer
    bool has_kip_890 = false;
    std::int32_t timeout_ms = 0;
    std::string state = "Empty";
    Partitions partitions = {};
    std::map<TopicPartition, OffsetFetchResponse::Partition> offsets = {};  // pending
    std::map<TopicPartition, std::int32_t> next_sequences = {};

    bool is_open() const { return state == "Ongoing"; }
};

}  // namespace mortar::sim::kafka_wire
