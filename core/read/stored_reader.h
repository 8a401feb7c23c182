// StoredReader reads a partition's stored records from where the catalog says that they are: its own log, or its companion.
// Shape:     the records tile the sequences, with a GAP for each hole that compaction left. One result comes from one pass.
// Owns:      a CompanionReader, for one term.
// Errors:    those of Partition::read and CompanionReader; LOG_CLOSED if the partition was removed, trimmed or reopened meanwhile.
// Suspends:  read.
// Invariant: a result is current when `read` returns, and for as long as pass_of gives its pass for the reader's position.
#pragma once

#include "core/meta/metadata_log.h"
#include "core/read/companion_reader.h"

namespace mortar {

// What a reader does not see of transactions becomes a GAP.
enum class Visibility : std::uint8_t {
    STORED,       // everything
    UNCOMMITTED,  // no markers
    COMMITTED,    // nor aborted batches; only for sequences that some leader has found stable
};

struct ReadFilter {
    std::uint64_t count_max = UINT64_MAX;  // of messages; it does not shorten a gap
    Visibility visibility = Visibility::COMMITTED;
    bool takes_excerpts =
        false;  // of oversized messages (see ExpandedMessage), instead of an error
};

inline constexpr std::uint64_t NOT_COMPACTED = 0;

struct StoredRecords : RecordBatch {
    std::uint64_t pass = NOT_COMPACTED;
};

class StoredReader {
  public:
    StoredReader(const MetadataLog& metadata, PartitionTable& partitions, std::size_t cache_bytes)
        : metadata_(metadata), partitions_(partitions), companions_(partitions, cache_bytes) {}

    // from <= through, which must be committed. Returns at least one record, and about bytes_max. Records are whole, so the first
    // may begin before `from`, and the last may pass `through` and the filter's count.
    Result<StoredRecords> read(Fiber& fiber, PartitionKey key, Sequence from, Sequence through,
                               std::uint64_t bytes_max, const ReadFilter& filter);
    // The pass of compaction that holds the sequence, or NOT_COMPACTED.
    std::uint64_t pass_of(PartitionKey key, Sequence sequence) const {
        return place_of(key, sequence).pass;
    }
    // Null unless the sequence is compacted and this node has that log.
    const Partition* companion_at(PartitionKey key, Sequence sequence) const;
    // In this storage format.
    bool may_have_gaps() const { return metadata_.catalog().features().stored_batches; }
    const CompanionReader& companions() const { return companions_; }

  private:
    PassPlace place_of(PartitionKey key, Sequence sequence) const;
    Result<RecordBatch> read_log(Fiber& fiber, PartitionKey key, const WantedRecords& wanted,
                                 Visibility visibility);
    Result<void> hide(PartitionKey key, Visibility visibility, Record& record) const;

    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    CompanionReader companions_;
};

// Whether the partition's index tells the outcome of a stored record's transaction. Ask again after each suspension.
bool knows_outcome(const Partition& partition, Sequence sequence);

}  // namespace mortar
