// What the leader's compactor reports. The catalog has the committed progress.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/ids.h"

namespace mortar {

struct PartitionCompactionStatus {
    bool is_running = false;
    std::uint64_t dirty_bytes = 0;  // not compacted yet; an estimate
    std::uint64_t clean_bytes = 0;  // in the companion; an estimate
    std::string error = {};         // why several attempts in a row have failed, or empty
};

// The totals count from the start of this leadership.
struct CompactionStats {
    std::uint64_t pass_count = 0;
    std::uint64_t read_bytes = 0;
    std::uint64_t written_bytes = 0;
    std::uint64_t removed_count = 0;  // messages
    std::uint64_t key_map_bytes = 0;
    std::uint64_t failing_partition_count = 0;
    std::uint64_t delayed_count = 0;  // producers' messages and batches that had to wait
};

class CompactionStatus {
  public:
    virtual PartitionCompactionStatus status_of(PartitionKey key) const = 0;
    virtual CompactionStats stats() const = 0;

  protected:
    ~CompactionStatus() = default;
};

}  // namespace mortar
