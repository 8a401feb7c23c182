// A Kafka producer for the topic of another episode. It sends compressed batches, and transactions that commit, abort or stay open
// for a while.
#pragma once

#include "sim/image/kafka_batch.h"
#include "sim/workload/episode.h"

namespace mortar::sim {

struct KafkaFeed {
    struct Message {
        std::string key;
        std::string value;
        std::optional<std::string> due = {};  // the value of its header
    };

    std::string topic;
    std::function<std::uint16_t()> partition_count;  // 0 until the topic is ready
    std::function<Message(Rng&, const Clock&)> draw_message;
    std::function<void()> on_done;  // no transaction is open, and nothing more will be stored
    bool begins_with_abort = false;
};

std::unique_ptr<Episode> make_kafka_feed(RunState& state, const std::string& name, KafkaFeed feed);

}  // namespace mortar::sim
