// The positions of the native groups, as the readable records of the delivery ledger add up.
// The ledger may name groups that the metadata has lost, whose ids a restored cluster would give out again. So an archive gets
// a new ledger, with one cursor for each partition of a known group.
// Errors: those of DataDirectory.
#pragma once

#include <map>
#include <vector>

#include "core/ledger/ledger_event.h"
#include "tools/programs/salvage/data_directory.h"

namespace mortar::salvage {

class GroupPositions {
  public:
    static Result<GroupPositions> read(Fiber& fiber, const DataDirectory& directory);

    // The groups prove that the partition has committed this record.
    Sequence reached(PartitionKey key) const;
    // The records of a ledger that starts anew, from sequence 1 on.
    std::vector<ByteVector> records(LeaderEpoch leader_epoch, std::uint64_t unix_ms) const;

  private:
    Result<void> read_log(Fiber& fiber, const DataDirectory& directory, PartitionKey key);
    Result<void> apply(const Catalog& catalog, const LedgerEvent& event);
    void note_reached(PartitionKey key, Sequence next);

    std::map<LedgerKey, Cursor> cursors_;
    std::map<PartitionKey, Sequence> reached_;
};

}  // namespace mortar::salvage
