// TableHistory: all that the only writer of a compacted partition has had acknowledged, and what a scan must make of it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace mortar::sim {

struct TableWrite {
    std::string key;                        // empty: it has none
    std::optional<std::string> value = {};  // none: a tombstone
    bool operator==(const TableWrite&) const = default;
};
using TableWrites = std::map<std::uint64_t, TableWrite>;  // by sequence

class TableHistory {
  public:
    void add(std::uint64_t sequence, TableWrite write) { writes_[sequence] = std::move(write); }
    std::uint64_t last() const { return writes_.empty() ? 0 : writes_.rbegin()->first; }

    // What is left when compaction has nothing more to do. Retention has removed all before `start`.
    TableWrites live(std::uint64_t start) const;
    // Of a scan that has reached the end; empty if it is right. One that outlasts delete.retention.ms may miss deletions.
    std::string find_fault(const TableWrites& scanned, std::uint64_t start,
                           bool may_miss_deletions) const;

  private:
    TableWrites writes_;
};

}  // namespace mortar::sim
