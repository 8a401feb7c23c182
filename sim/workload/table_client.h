// TableClient: the only writer of a compacted topic, and a reader that folds it, through both protocols.
// Each call repeats its request until it succeeds, so the history is known exactly.
// Errors:   the last one, if the deadline passes.
// Suspends: all that take Fiber&.
#pragma once

#include "core/client/producer.h"
#include "core/client/queries.h"
#include "sim/workload/kafka_route.h"
#include "sim/workload/replica_fetcher.h"
#include "sim/workload/table_history.h"

namespace mortar::sim {

// A scan folds to the acknowledged table, and an idle topic shrinks to its live messages.
inline constexpr int TABLE_CHECKER = 112;

class TableClient {
  public:
    static constexpr const char* TOPIC = "table";
    struct Options {
        client::LinkOptions link;
        std::uint16_t partition_count = 1;
        std::uint64_t key_count = 8;
        std::uint64_t value_bytes_max = 400;
        bool has_kafka = false;
        bool has_racks = false;
        Duration patience;  // of each call
    };
    struct Scan {
        std::uint16_t partition = 0;
        bool uses_kafka = false;
        MonoTime began_at = {};
        std::uint64_t next = 0;  // 0: the partition's start
        TableWrites seen = {};
    };

    TableClient(SimNode& node, const client::ClientEnv& env, Rng& rng, Options options);

    // The topic begins with some messages that have no key, and is not compacted yet.
    Result<void> create(Fiber& fiber);
    Result<void> configure(Fiber& fiber, const TopicSettings& settings);
    void close(Fiber& fiber);
    client::QueryContext context() { return {env_, link_, env_.clock.now() + options_.patience}; }

    // Random values and tombstones, as one burst or batch.
    Result<void> write(Fiber& fiber, std::uint64_t count);
    Result<void> publish(Fiber& fiber, const std::vector<TableWrite>& writes);
    // Ends each partition with a new key, because the last record is compacted only at a deadline.
    Result<void> seal(Fiber& fiber);

    Scan begin_scan(std::uint16_t partition);
    // One request; true at the end. A scan that retention overtakes begins again.
    Result<bool> read_on(Fiber& fiber, Scan& scan, bool is_short);
    Result<Scan> scan(Fiber& fiber, std::uint16_t partition);
    Result<std::uint64_t> start_of(Fiber& fiber, std::uint16_t partition);

    TopicId topic_id() const { return topic_id_; }
    std::uint16_t partition_count() const { return options_.partition_count; }
    const TableHistory& history(std::uint16_t partition) const { return histories_[partition]; }

  private:
    TableWrite draw_write();
    Result<void> produce(Fiber& fiber, const std::vector<TableWrite>& writes);
    Result<void> read_natively(Fiber& fiber, Scan& scan, bool is_short);
    Result<void> fetch(Fiber& fiber, Scan& scan, bool is_short);
    // Repeats `attempt` until it gives no Kafka error, or OFFSET_OUT_OF_RANGE.
    Result<void> ask_kafka(Fiber& fiber, const std::function<Result<kafka_wire::Code>()>& attempt);

    client::ClientEnv env_;
    Rng& rng_;
    Options options_;
    client::Link link_;
    client::Producer producer_;
    KafkaRoute route_;
    KafkaConnection kafka_;
    ReplicaFetcher fetcher_;
    std::int64_t kafka_producer_id_ = -1;
    std::vector<std::int32_t> kafka_sequences_;  // by partition
    std::vector<TableHistory> histories_;        // by partition
    TopicId topic_id_;
    std::uint64_t value_count_ = 0;
    Result<void> published_;  // the first error of the producer's callbacks
};

}  // namespace mortar::sim
