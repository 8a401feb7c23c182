// SyncedCopies: which brokers have synced a record, for the checkers of durability.
// A corrupt replica counts for the records that it had really synced, and a replaced disk only for the logs that
// its broker has yet to fetch again.
#pragma once

#include "sim/base/checker.h"
#include "sim/image/salvaged_records.h"

namespace mortar::sim {

class SyncedCopies {
  public:
    using Accept = SalvagedRecords::Accept;
    using Read = DurableLogs::Read;
    static bool any_record(const SeenRecord&) { return true; }

    // Both must outlive it.
    SyncedCopies(const WorldView& world, DurableLogs& logs) : world_(world), logs_(logs) {}

    // Only with Read::FROM_START is a negative result final.
    bool is_on_disk(std::size_t broker, PartitionKey log, Sequence sequence, Read read,
                    const Accept& accept = any_record);
    bool was_on_replaced_disk(std::size_t broker, PartitionKey log, Sequence sequence,
                              const Accept& accept) const;
    // On either of the two.
    bool has_synced(std::size_t broker, PartitionKey log, Sequence sequence, Read read,
                    const Accept& accept = any_record);
    // The same, with the epoch in which the record was written. That is 0 if the record has been removed.
    std::optional<LeaderEpoch> find_synced(std::size_t broker, PartitionKey log, Sequence sequence,
                                           Read read, const Accept& accept = any_record);
    bool is_on_majority(PartitionKey log, Sequence sequence, Read read,
                        const Accept& accept = any_record);
    bool is_on_majority(PartitionKey log, Sequence sequence) {
        return is_on_majority(log, sequence, Read::ON) ||
               is_on_majority(log, sequence, Read::FROM_START);
    }

  private:
    const WorldView& world_;
    DurableLogs& logs_;
};

// The same for the metadata log.
bool is_mutation_on_disk(const WorldView& world, std::size_t broker, MutationId mutation);
bool has_synced_mutation(const WorldView& world, std::size_t broker, MutationId mutation);

}  // namespace mortar::sim
