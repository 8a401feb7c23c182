// CompanionReader finds the chunks that hold a compacted partition's sequences, and turns them into records.
// Owns:     the places of the chunks that it has seen, so that a scan needs no search; and, within a budget, the chunks inside
//           which a reader has stopped, so that a small credit does not decode one for each message.
// Errors:   those of Partition::read and decode_chunk; QUORUM_LOST if the companion lacks a chunk. That is never taken for a gap.
// Suspends: read.
#pragma once

#include <deque>
#include <list>
#include <map>

#include "core/batch/chunk.h"
#include "core/partition/partition_table.h"

namespace mortar {

// The sequences of a companion among which the chunks of a pass are. All are committed.
struct PassPlace {
    PartitionKey log = {};
    std::uint64_t pass = 0;
    Sequence first = {};
    Sequence last = {};
    bool operator==(const PassPlace&) const = default;
};

struct WantedRecords {
    Sequence from;
    Sequence through;
    std::uint64_t count_max = 0;
    std::uint64_t bytes_max = 0;
};

Record gap_record(Sequence first, Sequence last, LeaderEpoch leader_epoch);

class CompanionReader {
  public:
    CompanionReader(PartitionTable& partitions, std::size_t cache_bytes)
        : partitions_(partitions), cache_bytes_(cache_bytes) {}

    // As StoredReader::read. A small result does not keep its chunks in memory.
    Result<RecordBatch> read(Fiber& fiber, const PassPlace& place, const WantedRecords& wanted);

    std::uint64_t log_read_count() const { return log_read_count_; }
    std::size_t cached_bytes() const { return cached_bytes_; }

  private:
    // A sequence of the source, in one pass.
    struct Address {
        PartitionKey log;
        std::uint64_t pass = 0;
        Sequence sequence;
        auto operator<=>(const Address&) const = default;
        bool is_in(const PassPlace& place) const { return log == place.log && pass == place.pass; }
    };
    struct SeenChunk {
        Sequence first;     // of the source
        Sequence position;  // in the companion
    };
    // The records of consecutive chunks.
    struct Decoded {
        Address last;
        RecordBatch batch;
        std::size_t memory_bytes() const;
    };
    using Cache = std::list<Decoded>;  // least recently read first

    Result<Decoded> load(Fiber& fiber, const PassPlace& place, const WantedRecords& wanted);
    Result<Sequence> search(Fiber& fiber, PassPlace place, Sequence sequence);
    // Narrows the place by the chunks that were seen.
    void narrow(PassPlace& place, Sequence sequence) const;
    Result<RecordBatch> read_chunks(Fiber& fiber, const PassPlace& place, Sequence position,
                                    std::uint64_t bytes_max);
    void remember(PartitionKey log, const ChunkHead& head, Sequence position);

    std::optional<Decoded> take_cached(const PassPlace& place, Sequence sequence);
    void put_cached(Decoded decoded);
    Decoded remove(Cache::iterator cached);

    PartitionTable& partitions_;
    std::size_t cache_bytes_;
    std::map<Address, SeenChunk> seen_;  // by the last sequence
    std::deque<Address> seen_order_;
    Cache cache_;
    std::map<Address, Cache::iterator> cached_by_last_;
    std::size_t cached_bytes_ = 0;
    std::uint64_t log_read_count_ = 0;
};

}  // namespace mortar
