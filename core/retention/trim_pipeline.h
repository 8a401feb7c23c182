// TrimPipeline moves the start of one partition's log on this node, in a data directory that has a journal.
// Shape:    A trim copies the producer windows for the start file, waits until the log's end at that moment is committed, and then
//           removes segments. Under load a commit takes seconds, so several trims can wait, and they need no fiber for that.
//           Large windows are written again only when a trim frees a quarter of their size, or after a time that grows with it.
// Errors:   LOG_CLOSED if the log changed meanwhile, TIMED_OUT if its end stays uncommitted, and those of PartitionLog::trim.
//           Call clear after an error, a truncation, and when the log was opened again.
// Suspends: advance. No other call may change the pipeline meanwhile.
#pragma once

#include <memory>
#include <vector>

#include "core/partition/partition_table.h"

namespace mortar {

enum class TrimAt : std::uint8_t {
    SEGMENT,  // only whole segments go
    RECORD,   // the rest of a segment is copied
};

class TrimPipeline {
  public:
    // Shared by the pipelines of a node, which it outlives.
    struct Context {
        const Clock& clock;
        PartitionTable& partitions;
        Duration interval;  // between the leader's decisions
        // For large windows, which take as much again on disk while the start file is replaced.
        std::shared_ptr<Quota> memory = std::make_shared<Quota>(16u << 20);
    };

    TrimPipeline(const Context& context, PartitionKey key) : context_(context), key_(key) {}

    // Removes nothing after `through`, and nothing that is not known to be committed. False if it must be requested again later.
    bool request(Sequence through, TrimAt boundary);
    // Carries out the latest trim that is ready, if any. Returns the size of the removed segments.
    Result<std::uint64_t> advance(Fiber& fiber);
    void clear() { trims_.clear(); }

    bool is_idle() const { return trims_.empty(); }
    bool is_splitting() const { return !is_idle() && trims_.back().boundary == TrimAt::RECORD; }
    // In the last start file that it wrote.
    std::uint64_t windows_bytes() const { return written_bytes_; }

  private:
    struct Trim {
        Sequence last;
        TrimAt boundary;
        std::weak_ptr<PartitionLog> log;
        std::unique_ptr<Quota::Claim> memory = nullptr;  // null for small windows
        ByteVector windows = {};                         // empty until they are copied
        LogEnd end = {};                                 // of the log, when they were copied
        MonoTime expires_at = NEVER;
    };

    bool is_worthwhile(const PartitionLog& log, std::uint64_t freed_bytes) const;
    Result<Partition*> partition_of(const Trim& trim) const;
    Result<void> copy_windows(Fiber& fiber, Trim& trim);
    Result<std::uint64_t> carry_out(Fiber& fiber, Trim trim);

    const Context& context_;
    PartitionKey key_;
    std::vector<Trim> trims_;  // ascending
    std::uint64_t written_bytes_ = 0;
    MonoTime written_at_;
};

}  // namespace mortar
