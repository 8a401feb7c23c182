// Chooses the partition of each message of `produce`, and warns once if native hashing would separate a key from its Kafka records.
// Errors:   those of client::lookup_topic.
// Suspends: choose, for the first message with a key.
#pragma once

#include "core/client/producer.h"
#include "tools/programs/cli/cli.h"

namespace mortar::cli {

class Placement {
  public:
    // Borrows all three.
    Placement(const Session& session, client::Link& link, const Produce& arguments)
        : session_(session), link_(link), arguments_(arguments) {}

    // ANY_PARTITION leaves the choice to the producer.
    Result<PartitionIndex> choose(Fiber& fiber, const client::Outgoing& message);

  private:
    Result<std::uint16_t> partition_count(Fiber& fiber);
    Result<void> warn_about_native_hashing(Fiber& fiber, bool is_kafka_record);

    const Session& session_;
    client::Link& link_;
    const Produce& arguments_;
    std::uint16_t partition_count_ = 0;  // 0: not asked yet
    bool has_examined_topic_ = false;
    bool has_warned_ = false;
};

}  // namespace mortar::cli
