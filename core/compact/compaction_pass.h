// A CompactionPass maps the keys of one partition's new messages, and then copies all survivors to the companion, oldest first.
// Errors:    those of StoredReader, KeyScanner, RecordFilter and StepQueue. Another object can continue after any of them.
// Suspends:  run.
// Invariant: a message goes only if it is aborted, is before the visible start, is an expired tombstone, or has the key of a later
//            stable one. All of a pass is filtered by all keys up to its end, so it ends with each key at most once.
//            Chunks end where records of the main log do.
#pragma once

#include "core/batch/chunk.h"
#include "core/batch/record_filter.h"
#include "core/compact/compaction_pace.h"
#include "core/compact/key_map.h"
#include "core/compact/key_scanner.h"
#include "core/compact/step_queue.h"

namespace mortar {

struct PassPlan {
    PartitionKey source;
    PartitionCompaction state;  // the latest; a pass that it has begun is continued
    Sequence limit;             // of the pass's end
    Sequence expired_through;
    std::uint64_t dirty_bytes = 0;  // up to the limit, if they are what starts the pass
    // Of a pass beyond one for each partition and backlog. Copying the compacted messages once more is no progress.
    bool is_extra = false;
};

class CompactionPass {
  public:
    enum class Outcome : std::uint8_t { REACHED_LIMIT, MAP_FILLED };
    // What they refer to outlives it.
    struct Tools {
        CompactionParts& parts;
        StepQueue& steps;
        CompactionPace& pace;
        kafka::CodecPool& codecs;
        // Called before each read. It may run passes of other partitions, and commit the queue.
        std::function<Result<void>(Fiber&)> interrupt;
    };

    CompactionPass(const Tools& tools, PassPlan plan, const Hash128& secret);

    // Its last step may still be queued.
    Result<Outcome> run(Fiber& fiber);
    // Of the partition, after the run.
    const PartitionCompaction& state() const { return plan_.state; }
    // Of the backlog, up to the end of the pass.
    std::uint64_t covered_bytes() const { return covered_bytes_; }
    // What the surviving tombstones take in the chunks. One that shares a record with other messages counts as an equal part.
    const RecordTally& tombstones() const { return tombstones_; }

  private:
    Result<Outcome> map_keys(Fiber& fiber);
    Result<bool> map_record(Fiber& fiber, const Record& record);
    // For as long as the record is being decompressed.
    Result<void> claim_codec_memory(Fiber& fiber, const Record& record,
                                    std::optional<Quota::Claim>& claim);
    Result<void> copy_survivors(Fiber& fiber);
    Result<void> copy_record(Fiber& fiber, const Record& record);
    bool survives(const ScannedMessage& message) const;
    bool is_switch_due() const;
    Result<void> end_chunk(Fiber& fiber, Sequence last);
    // Skips what is before the visible start, so it is empty at the end. Markers and aborted batches become gaps.
    Result<RecordBatch> read(Fiber& fiber, Sequence from, Sequence through);
    void prefetch(std::span<const ScannedMessage> messages) const;

    CompactionParts& parts_;
    StepQueue& steps_;
    CompactionPace& pace_;
    std::function<Result<void>(Fiber&)> interrupt_;
    PassPlan plan_;
    std::uint64_t other_map_bytes_;  // of the pass that this one interrupts
    Yielder yielder_;
    KeyScanner scanner_;
    MemoryCharge map_memory_;  // all that the map may grow to
    KeyMap keys_;
    KeptMessages kept_;
    RecordFilter filter_;
    ChunkHead head_;  // of the chunk being written
    ChunkWriter chunk_;
    std::size_t chunk_record_count_ = 0;
    bool has_begun_chunk_ = false;
    Sequence visible_first_;
    std::uint64_t unswitched_bytes_ = 0;  // of the source
    std::uint64_t covered_bytes_ = 0;
    RecordTally tombstones_;
};

}  // namespace mortar
