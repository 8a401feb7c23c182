// FailedBatches remembers which idempotent batches of one connection got an error that their producer will retry.
// The batches in flight behind them must be retried too. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and
// send everything again, including batches that were stored.
#pragma once

#include <map>

#include "core/env/clock.h"
#include "core/partition/batch_window.h"

namespace mortar::kafka {

class FailedBatches {
  public:
    static constexpr std::size_t PARTITION_COUNT_MAX = 1024;
    // A producer has five batches in flight. After so many, it has given up the failed one.
    static constexpr std::uint32_t FOLLOWER_COUNT_MAX = 32;

    struct Batch {
        // Of the id or the name, which outlasts the topic. Copies of a long one would exceed the memory of a connection.
        std::uint64_t topic_hash = 0;
        std::int32_t partition = 0;
        BatchOrigin origin;
        std::uint32_t count = 0;
    };
    enum class Position : std::uint8_t {
        UNRELATED,
        FIRST,   // it is the retry of the first failed batch
        BEHIND,  // a failed batch may precede it
    };

    explicit FailedBatches(const Clock& clock) : clock_(clock) {}

    Position position_of(const Batch& batch) const;
    void on_failed(const Batch& batch);
    // It was committed, or refused for good.
    void on_decided(const Batch& batch);
    // A batch for a deleted topic is retried under the id of its successor, where position_of cannot recognize it.
    void on_topic_id_gone() { has_lost_topic_id_ = true; }
    bool has_lost_topic_id() const { return has_lost_topic_id_; }

  private:
    using Key = std::tuple<std::uint64_t, std::int32_t, ProducerId>;
    // The sequence numbers from the first failed batch to the end of the last.
    struct Range {
        std::uint16_t generation = 0;
        std::uint32_t first = 0;
        std::uint32_t end = 0;
        std::uint32_t follower_count = 0;  // that failed since the first one did
        MonoTime failed_at;
    };

    static Key key_of(const Batch& batch);
    bool make_room(MonoTime now);

    const Clock& clock_;
    std::map<Key, Range> ranges_;
    MonoTime incomplete_until_;  // a failure found no room
    MonoTime next_cleanup_at_;
    bool has_lost_topic_id_ = false;
};

}  // namespace mortar::kafka
