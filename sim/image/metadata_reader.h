// metadata_reader: what a restart would learn from the metadata in a disk image. Like image_reader, it shares no parser with core.
// Shape:  starts from the newest snapshot with a valid checksum and follows the log files as long as their records are valid and
//         consecutive. It does not matter whether a creation is known to be committed: a restart opens the log either way.
#pragma once

#include <cstdint>

#include "core/base/ids.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {

struct CreatedLogs {
    std::uint64_t last_topic_id = 0;  // dead-letter topics included
    std::uint64_t last_ledger = 1;    // the first one needs no mutation
    MutationId last_mutation = {};

    // Also when it was deleted again.
    bool contains(PartitionKey key) const;
};

CreatedLogs read_created_logs(const Image& image);
// In a snapshot, or in these sectors of a log file, also after a corrupt one.
MutationId last_intact_mutation(std::span<const std::byte> bytes);
// The last mutation that a restart would know to be committed, by the name of a snapshot or of a commit marker.
MutationId read_saved_commit(const Image& image);

// One partition of a mutation that advances compaction.
struct SeenSwitch {
    PartitionKey source;
    Sequence last_chunk;
};
// In these sectors of a log file.
std::vector<SeenSwitch> read_switches(std::span<const std::byte> bytes);

// One partition of a mutation that advances object storage.
struct SeenTierStep {
    MutationId mutation;
    LeaderEpoch leader_epoch;
    PartitionKey source;
    Sequence local_after;
    Sequence index_expired;
    Sequence index_last;
};
std::vector<SeenTierStep> read_tier_steps(std::span<const std::byte> bytes);

// A restart would now see a metadata log that a power loss could still take away.
bool has_unsynced_metadata_log(const Image& cached, const Image& durable);

}  // namespace mortar::sim
