// A chunk is one record of a companion log. It replaces a range of its source partition, and holds that range's surviving records.
// Shape:  a CLIENT record without a producer. Its key is the ChunkHead, its value the survivors' values back to back, and its
//         CHUNK_INDEX extension all their other fields. The largest value of a source therefore fits in a chunk.
// Errors: MALFORMED_PAYLOAD.
// Source: docs/file-formats.md, "Chunks".
#pragma once

#include "core/log/segment.h"

namespace mortar {

// All sequences are the source's.
struct ChunkHead {
    std::uint64_t pass = 0;  // counts from 1
    // The chunks of a pass cover all sequences from 1 on. No survivor crosses the end of a chunk, and a chunk may have none.
    Sequence first = {};
    Sequence last = {};
    LeaderEpoch leader_epoch = {};  // of all its visible sequences, also those without a survivor
    // What another leader needs to continue the pass.
    Sequence pass_end = {};
    Sequence expired_through = {};  // the pass drops the tombstones up to here
    Sequence last_tombstone = {};   // in this chunk, or 0

    bool operator==(const ChunkHead&) const = default;
};

Result<ChunkHead> chunk_head_of(const Record& chunk);

// Appends the survivors in order. They borrow from the chunk and from new owners of `into`. None is a GAP or a marker. A Kafka batch
// may lack any of its messages but the last; what is left of a native batch becomes plain records.
Result<ChunkHead> decode_chunk(const Record& chunk, RecordBatch& into);

// Without the head.
inline std::size_t survivor_bytes(const Record& chunk) {
    return chunk.value.size() + chunk.extensions.size();
}

class ChunkWriter {
  public:
    explicit ChunkWriter(Sequence first) { reset(first); }

    // Begins another chunk.
    void reset(Sequence first);
    // Copies it. Sequences must ascend.
    void add(const Record& survivor);
    // Valid until the next call. The caller sets its timestamp and leader epoch. LIMIT_REACHED if no record can hold it.
    Result<Record> finish(const ChunkHead& head);

    std::size_t bytes() const { return index_.size() + values_.size(); }

  private:
    Sequence next_;
    Record previous_;  // only its numbers are used
    ByteVector index_;
    ByteVector values_;
    ByteVector key_;
    ByteVector extensions_;
};

}  // namespace mortar
