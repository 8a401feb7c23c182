// Kafka requests of group members and producers, reduced to what decides whether a broker may refuse them.
// Each is shown to the checkers twice: when a broker has read it, and with its response.
#pragma once

#include <set>
#include <tuple>
#include <variant>

#include "sim/base/checker.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

using KafkaPartition = std::pair<std::string, std::int32_t>;  // topic and index
using KafkaPartitions = std::set<KafkaPartition>;

KafkaPartitions to_partition_set(const kafka_wire::Topics<std::int32_t>& topics);

// A process of a broker, and the epoch in which it leads, if it does.
struct BrokerTerm {
    std::size_t broker = 0;
    std::uint64_t life = 0;
    LeaderEpoch leader_epoch;
    bool operator==(const BrokerTerm&) const = default;
};

struct KafkaCall {
    ConnId conn = 0;
    MonoTime sent_at;
    MonoTime arrived_at;
    std::uint64_t arrival = 0;  // a tick
    // Of the response.
    MonoTime answered_at = NEVER;
    std::uint64_t answer = UINT64_MAX;  // a tick
    BrokerTerm term;
    kafka_wire::Code error = kafka_wire::NO_ERROR;  // the first one

    bool has_succeeded() const { return answered_at != NEVER && error == kafka_wire::NO_ERROR; }
    // Whether a broker can have carried it out after `other`, although it may have read it earlier.
    bool may_follow(const KafkaCall& other) const;
};

struct MemberCall : KafkaCall {
    enum class Kind : std::uint8_t { JOIN, SYNC, HEARTBEAT, COMMIT, LEAVE, MODERN_HEARTBEAT };
    Kind kind = Kind::HEARTBEAT;
    kafka_wire::MemberClaim member;
    std::optional<Duration> session_timeout;
    std::optional<Duration> rebalance_timeout;
    std::optional<KafkaPartitions> owned;  // as the member reports
    KafkaPartitions committed;
    // Of the response.
    std::string given_id;
    std::int32_t given_generation = -1;
    std::optional<KafkaPartitions> assignment;

    // Whether it asks for a place in the group.
    bool joins() const {
        return kind == Kind::JOIN || (kind == Kind::MODERN_HEARTBEAT && member.generation == 0);
    }
};

struct TransactionCall : KafkaCall {
    // A WRITE is any request that can begin a transaction.
    enum class Kind : std::uint8_t { INIT, WRITE, COMMIT, ABORT };
    Kind kind = Kind::WRITE;
    std::string transactional_id;
    kafka_wire::Producer producer;  // none for the INIT of a new process
    Duration timeout;               // of an INIT
    bool raises_epoch = false;
    kafka_wire::Producer given;  // by the response
};

// A Produce request outside a transaction.
struct BatchCall : KafkaCall {
    KafkaPartition first_partition;
    std::size_t bytes = 0;
};

// The calls live for the rest of the run.
using AnyKafkaCall = std::variant<MemberCall, TransactionCall, BatchCall>;

}  // namespace mortar::sim
