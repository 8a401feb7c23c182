// ImportSource is the foreign topic that a simulated migration copies. It has no end, and gaps of any length.
#pragma once

#include <array>
#include <map>

#include "core/env/rng.h"
#include "core/wire/import_ops.h"
#include "sim/image/kafka_batch.h"

namespace mortar::sim {

class ImportSource {
  public:
    static constexpr std::uint16_t PARTITION_COUNT = 2;
    using Records = std::map<std::uint64_t, kafka_wire::Record>;  // by offset

    explicit ImportSource(Rng rng) : rng_(rng) {}

    // A batch or a gap of random length, so two copiers divide the same offsets differently.
    wire::MirrorRange range_at(PartitionKey key, std::uint64_t offset);
    // They reach beyond every range so far.
    const Records& records(PartitionIndex partition) const { return records_.at(partition.value); }

  private:
    Records::const_iterator first_from(PartitionIndex partition, std::uint64_t offset);

    Rng rng_;
    std::array<Records, PARTITION_COUNT> records_;
};

}  // namespace mortar::sim
