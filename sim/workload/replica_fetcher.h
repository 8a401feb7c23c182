// ReplicaFetcher sends each partition of a Fetch to the broker that was last named as its preferred replica (KIP-392), by the rules
// of one of the real clients. While no broker names one, it is a plain call on the leader's connection.
// Errors:   those of the leader's connection; QUORUM_LOST if a partition gets no result from anybody. A follower's connection that
//           fails only sends its partitions back to the leader.
// Suspends: fetch.
#pragma once

#include "sim/workload/fetch_session_client.h"
#include "sim/workload/kafka_connection.h"

namespace mortar::sim {

class ReplicaFetcher {
  public:
    struct Options {
        std::size_t broker_count = 1;
        bool has_racks = false;
        bool uses_sessions = false;
        Duration timeout = KafkaConnection::REQUEST_TIMEOUT;  // beyond the request's wait
    };

    ReplicaFetcher(SimNode& node, Rng& rng, Options options);

    // The request names all partitions. The response has the results of all brokers, and no preferred replica.
    Result<kafka_wire::FetchResponse> fetch(Fiber& fiber, KafkaConnection& leader,
                                            kafka_wire::FetchRequest request);
    // Is told the broker that a request is about to wait for, from 0, or nothing for the leader.
    std::function<void(std::optional<std::size_t>)> on_asking = nullptr;

  private:
    using Fetch = kafka_wire::FetchRequest;
    enum class Habit : std::uint8_t {
        RETURNS_AFTER_ERRORS,  // the Java client
        STAYS_AFTER_ERRORS,    // librdkafka
        IGNORES_REPLICAS,
    };
    static constexpr std::int32_t LEADER = -1;
    struct Source {
        std::unique_ptr<KafkaConnection> connection;  // null for the leader
        FetchSessionClient session;                   // like a real client's, it outlives that
    };

    // Returns the partitions that must be asked for again.
    Result<KafkaPartitions> ask_once(Fiber& fiber, KafkaConnection& leader, const Fetch& request,
                                     kafka_wire::FetchResponse& results);
    Result<void> send(Fiber& fiber, KafkaConnection& leader, std::int32_t node_id, Fetch request);
    // False if the partition must be asked for again.
    bool take(std::int32_t node_id, const KafkaPartition& partition,
              const kafka_wire::FetchResponse::Partition& fetched);
    std::string address_of(std::int32_t node_id) const;

    SimNode& node_;
    Rng& rng_;
    Options options_;
    Habit habit_;
    std::string rack_;
    std::string leader_address_;
    std::map<KafkaPartition, std::int32_t> replicas_;
    std::map<std::int32_t, Source> sources_;
    bool must_back_off_ = false;
    bool leader_has_backlog_ = false;  // by its last response
};

}  // namespace mortar::sim
