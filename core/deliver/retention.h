// RetentionService decides, for one term of a leader, which messages are removed, and commits that as a TopicTrimmed mutation.
// A topic's policy says what should go. Its groups say what may go: only what each has settled in a committed ledger event, and
// has not parked. A topic that drops unsettled messages first settles them as expired. What a running backup has yet to copy stays.
// The decision is made at the mutation's turn, so a group that is created at the same time either holds its messages or starts
// after them.
// Errors:   purge: UNKNOWN_TOPIC, UPGRADE_REQUIRED, those of GroupStore::wait_loaded and of MetadataLog::propose.
// Suspends: run, purge.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/deliver/backup_source.h"
#include "core/deliver/group_store.h"

namespace mortar {

class RetentionService {
  public:
    RetentionService(Env& env, MetadataLog& metadata, PartitionTable& partitions, GroupStore& store,
                     BackupSource& backups, Duration interval)
        : env_(env),
          metadata_(metadata),
          partitions_(partitions),
          store_(store),
          backups_(backups),
          interval_(interval) {}

    // Once the ledger is loaded; until it is stopped or cancelled.
    void run(Fiber& fiber);
    void stop() { is_stopped_ = true; }
    // Removes all that is committed now and may go.
    Result<Delivery::Purged> purge(Fiber& fiber, TopicId topic_id, bool drops_unsettled);
    // A group that keeps messages of the topic beyond its age or size limit.
    std::optional<GroupId> holder_of(TopicId topic_id) const;

  private:
    using Positions = std::vector<Sequence>;  // one for each partition
    struct Goal {
        Positions through;
        bool drops_unsettled = false;
        bool when_settled = false;
    };
    struct Decision {
        Positions through;
        std::optional<GroupId> holder;
    };

    Result<void> enforce(Fiber& fiber, TopicId topic_id);
    Result<void> count_age(Fiber& fiber, TopicId topic_id);
    std::optional<TopicAged> next_age(const Topic& topic);
    Positions committed_ends(const Topic& topic) const;
    Positions beyond_limits(const Topic& topic) const;
    Result<void> trim(Fiber& fiber, TopicId topic_id, const Goal& goal);
    Result<void> expire(Fiber& fiber, TopicId topic_id, const Positions& through);
    Decision decide(const Topic& topic, const Goal& goal) const;
    Sequence released_by(const ConsumerGroup& group, std::size_t partition,
                         Sequence parked_after) const;
    Sequence letters_released_by(const ConsumerGroup& group, std::size_t partition) const;

    Env& env_;
    MetadataLog& metadata_;
    PartitionTable& partitions_;
    GroupStore& store_;
    BackupSource& backups_;
    Duration interval_;
    bool is_stopped_ = false;
    std::map<TopicId, MonoTime> aged_at_;  // time up to here is counted, or given up
    std::map<TopicId, GroupId> holders_;
};

}  // namespace mortar
