// LogTrimmer makes this node's files follow the trims in the catalog. The leader decides what goes (retention_service.h); each
// node then removes the segments that hold nothing else. When removed records stay in a segment that is still needed, it copies
// the rest of that segment to a new one. Partitions queue for a few fibers, and none waits for another to finish.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/retention/partition_trimmer.h"
#include "core/retention/size_watch.h"
#include "core/retention/topic_agenda.h"

namespace mortar {

// The size of new segments in a partition of this topic, or of its companion.
std::uint64_t limited_segment_bytes(const Topic& topic, const PartitionLog& log);

class LogTrimmer {
  public:
    // Whether a follower waits for this node to send it that record.
    using IsAwaited = std::function<bool(PartitionKey, Sequence)>;

    // interval: between the leader's decisions.
    LogTrimmer(Env& env, const MetadataLog& metadata, PartitionTable& partitions, Journal& journal,
               Duration interval, IsAwaited is_awaited);

    // Until it is cancelled.
    void run(Fiber& fiber);
    void on_applied(const Mutation& mutation);

    // Whether a trim has been failing or waiting for SizeWatch::GRACE.
    bool is_overdue() const { return overdue_.has_value(); }
    std::size_t oversized_topic_count() const { return sizes_.exceeded_count(); }

  private:
    struct Progress {
        Progress(const PartitionTrimmer::Context& context, PartitionKey key)
            : trimmer(context, key) {}

        PartitionTrimmer trimmer;
        std::weak_ptr<PartitionLog> log;  // opened again, it may have other segments
        std::uint64_t cut_id = 0;         // a truncation ends a segment early
        Sequence through;                 // in the catalog
        MonoTime through_since;
        Sequence start;  // of the log on disk
        MonoTime start_since;
        MonoTime paused_until;
        MonoTime awaited_since = NEVER;
        MonoTime overdue_at = NEVER;
        Sequence split_through;         // the last end of a record up to `through`
        std::uint64_t split_bytes = 0;  // that the trimmer's split will copy
        bool has_job = false;           // then only the job changes this struct
        bool is_trimmed = false;        // as far as whole segments allow
        bool is_weighed = false;        // a split was made, or is not worth it
        bool is_weighed_at_rest = false;
        bool has_leftovers = false;  // the start moved in a trim that then failed
    };
    struct Job {
        PartitionKey key;
        std::shared_ptr<Progress> progress;
        bool is_limited;
    };

    void find_jobs(Fiber& fiber);
    // Returns an overdue partition, if there is one.
    std::optional<PartitionKey> visit(Fiber& fiber, TopicId topic_id);
    bool has_work(const Partition& partition, Sequence through, Progress& progress);
    void run_jobs(Fiber& fiber);
    void on_job_ended(const Job& job, const Result<std::uint64_t>& freed);
    Result<std::uint64_t> trim(Fiber& fiber, const Job& job);
    bool waits_for_follower(const Job& job, const PartitionLog& log, Sequence through);
    Sequence storable_through(Fiber& fiber, PartitionKey key);
    Result<std::optional<std::uint64_t>> weigh_split(Fiber& fiber, const Job& job);
    Result<std::uint64_t> split(Fiber& fiber, const Job& job);
    bool has_lasted(MonoTime since) const;
    void on_freed(std::uint64_t bytes);

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    Journal& journal_;
    Duration interval_;
    IsAwaited is_awaited_;
    PartitionTrimmer::Context context_;
    SizeWatch sizes_;
    TopicAgenda agenda_;
    std::deque<Job> jobs_;  // at most one for each partition
    std::optional<PartitionKey> overdue_;
    MutationId followed_;  // the agenda reflects all mutations up to it
    std::map<TopicId, std::vector<std::shared_ptr<Progress>>>
        progress_;                     // of topics that were trimmed
    std::uint64_t copying_bytes_ = 0;  // of the splits under way
    std::uint64_t freed_bytes_ = 0;    // since the journal was last asked
};

}  // namespace mortar
