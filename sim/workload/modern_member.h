// ModernMember is a consumer's side of the heartbeats of group.protocol=consumer (KIP-848). It sends nothing itself.
#pragma once

#include "sim/base/kafka_calls.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

class ModernMember {
  public:
    using Heartbeat = kafka_wire::ConsumerGroupHeartbeatRequest;

    ModernMember(std::vector<std::string> topics, Duration rebalance_timeout)
        : topics_(std::move(topics)), rebalance_timeout_(rebalance_timeout) {}

    // It names only what has changed, unless the member joins or its last heartbeat has not succeeded.
    Heartbeat request(const kafka_wire::MemberClaim& member,
                      const kafka_wire::Topics<std::int32_t>& owned) {
        Heartbeat heartbeat{member.group, member.member, member.generation};
        const bool is_full =
            !std::exchange(is_in_step_, false) || member.generation == kafka_wire::JOIN_EPOCH;
        if (is_full) {
            heartbeat.rebalance_timeout_ms = static_cast<std::int32_t>(rebalance_timeout_.to_ms());
            heartbeat.topics = topics_;
        }
        const KafkaPartitions before = std::exchange(reported_, to_partition_set(owned));
        if (is_full || before != reported_) heartbeat.owned = owned;
        return heartbeat;
    }
    void on_success() { is_in_step_ = true; }

  private:
    std::vector<std::string> topics_;
    Duration rebalance_timeout_;
    KafkaPartitions reported_;
    bool is_in_step_ = false;
};

}  // namespace mortar::sim
