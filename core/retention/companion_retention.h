// CompanionRetention translates between the sequences of a compacted topic, which retention counts in, and the chunks of its
// companion, which take the space (core/meta/topic_compaction.h). It lives for one term of a leader.
// Errors:   CANCELLED. A chunk that cannot be read counts as taking no space, and stays.
// Suspends: what takes Fiber&. Topics are copies, because the catalog may change meanwhile.
#pragma once

#include <map>

#include "core/meta/catalog.h"
#include "core/partition/partition_table.h"
#include "core/retention/record_counter.h"

namespace mortar {

class CompanionRetention {
  public:
    explicit CompanionRetention(PartitionTable& partitions) : partitions_(partitions) {}

    // The compacted part of a partition in pieces, which ascend and end at sequences of the source.
    // counter: null if the sizes are those of the files.
    Result<std::vector<SegmentExtent>> pieces(Fiber& fiber, const Topic& source,
                                              const Topic& companion, std::uint16_t index,
                                              RecordCounter* counter);
    // For each partition: the chunks up to this one hold nothing that readers can see.
    Result<std::vector<Sequence>> removable(Fiber& fiber, const Topic& source,
                                            const Topic& companion);
    void forget(TopicId companion_id);

  private:
    Result<Sequence> last_removed_chunk(Fiber& fiber, PartitionKey key, Sequence after,
                                        Sequence through, Sequence start_after);
    // The last sequence of the source that a committed chunk covers. Nothing if it cannot be read.
    Result<std::optional<Sequence>> end_of(Fiber& fiber, PartitionKey key, Sequence chunk);

    PartitionTable& partitions_;
    // The results of end_of, until their chunks are trimmed.
    std::map<std::pair<PartitionKey, Sequence>, Sequence> ends_;
};

// Removes the pieces that begin at or before `replaced`, so that no message goes because of bytes that are only waiting to be freed.
// start_after: where the log begins.
void drop_replaced_pieces(std::vector<SegmentExtent>& pieces, Sequence start_after,
                          Sequence replaced);

}  // namespace mortar
