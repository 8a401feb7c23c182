// topic_keeper: makes what stands behind topics follow the catalog: opens partitions of a created or grown
// topic, removes partitions and groups of a deleted one; the logs of the delivery ledger likewise.
// Shape:    on_applied ends the service of what was deleted at once and queues the work on files; one
//           fiber works it off in order. Whoever promises a client that a topic works waits for its
//           mutation. A catalog that was replaced as a whole (a snapshot of a peer), or whose tail
//           was cut, is compared with what is open here. Once all is applied that the log held, what
//           earlier lives left over goes (leftovers). Elections and creations wait for this queue, so it only saves
//           the commit of a deletion, and leaves the files to TopicRemover.
// Invariant: a log is opened only after the mutation that creates it is synced on this node. A restart therefore finds every
//           log that this node has written to, and its next vote names it.
// Owns:     its queue. A creation that fails (disk) is tried again with backoff, and so is a removal that
//           says METADATA_READ_ONLY: its commit is not saved yet. Files that cannot be deleted are swept later.
// Errors:   open_all, open_tail: those of PartitionTable (a topic of the tail that went meanwhile is removed). wait_done:
//           CANCELLED. wait_unless_failing: also READ_ONLY_DEGRADED.
// Suspends: open_all, open_tail, release_delivery, run, wait_done, wait_unless_failing.
// Source:   contract T4, E3.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/env/env.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/partition/topic_remover.h"

namespace mortar {

inline constexpr Duration TOPIC_RETRY_BACKOFF_MIN = milliseconds(100);
inline constexpr Duration TOPIC_RETRY_BACKOFF_MAX = seconds(5);
inline constexpr Duration TOPIC_FAILURE_PATIENCE = seconds(2);

// Neither may suspend.
struct CatalogListeners {
    // After each applied mutation, but not when a snapshot replaces the catalog.
    std::function<void(const Mutation&)> on_mutation = {};
    // As soon as a change of the tokens, users or ACLs is applied, or the catalog is replaced.
    std::function<void()> on_revoked = {};
};

class TopicKeeper {
  public:
    TopicKeeper(Env& env, MetadataLog& metadata, PartitionTable& partitions,
                CatalogListeners listeners = {})
        : env_(env),
          metadata_(metadata),
          partitions_(partitions),
          listeners_(std::move(listeners)),
          remover_(env, metadata, partitions, [this] { sweep_later(); }) {}

    // At the start: every topic of the catalog, and of its tail: their records may be committed; the ledger's logs likewise.
    // Damage or a read error isolates a partition, a full disk or a newer format ends it. From then on changes of the
    // catalog are followed.
    Result<void> open_all(Fiber& fiber);
    // While this node delivers. A group that is deleted while it does not has no service to end.
    // A template, because Delivery belongs to a higher layer.
    template <class Groups>
    void set_delivery(Groups* delivery) {
        delivery_ = GroupHooks{std::bind_front(&Groups::end_group, delivery),
                               std::bind_front(&Groups::remove_group, delivery),
                               std::bind_front(&Groups::on_partitions_added, delivery),
                               std::bind_front(&Groups::on_partitions_opened, delivery)};
    }
    // No delivery any more, once run does not use it. Not ended by a cancel.
    void release_delivery(Fiber& fiber);
    void run(Fiber& fiber);
    // run returns once the change and the removal under way are carried out.
    void stop();

    // What the synced part of the metadata log's tail creates and is not open yet: its creation, and records, may be committed.
    Result<void> open_tail(Fiber& fiber);
    // All effects up to this mutation are complete, except that files of deleted topics may remain.
    Result<void> wait_done(Fiber& fiber, MutationId through);
    // The same, but READ_ONLY_DEGRADED if the disk still fails after TOPIC_FAILURE_PATIENCE.
    Result<void> wait_unless_failing(Fiber& fiber, MutationId through);
    // Before a creation, so that clients cannot create and delete topics faster than they are removed.
    Result<void> wait_for_removals(Fiber& fiber) { return remover_.wait_for_room(fiber); }
    // Every attempt at the oldest change has failed, for TOPIC_RETRY_BACKOFF_MAX or longer.
    bool keeps_failing() const;

  private:
    struct GroupHooks {
        std::function<void(GroupId)> end_group;
        std::function<Result<void>(Fiber&, GroupId)> remove_group;
        std::function<void(GroupId)> on_partitions_added;
        std::function<void(GroupId)> on_partitions_opened;
    };
    struct Change {
        MutationId mutation_id{};
        TopicId created{};                  // 0 = none; it may also have grown
        std::uint16_t partition_count = 0;  // of created, as of this mutation
        TopicId deleted{};                  // 0 = none; sources, as created
        bool is_truncated = false;          // the creation of deleted was never committed
        std::vector<GroupId> deleted_groups{};
        std::optional<PartitionKey> ledger_started{};
        std::optional<PartitionKey> ledger_ended{};
        bool marks_growth = false;
    };
    void on_applied(const Mutation& mutation);
    void on_replaced();
    void follow_catalog(Fiber& fiber);
    void add_group(const ConsumerGroup& group);
    void forget_group(GroupId group_id);
    void end_service(const Change& change);
    bool is_synced(MutationId mutation_id) const;
    bool is_done(MutationId through) const;
    bool waits_for_sync(const Change& change) const;
    Result<void> carry_out(Fiber& fiber, const Change& change);
    Result<void> delete_ahead(Fiber& fiber);
    Result<void> open_pair(Fiber& fiber, TopicId topic_id, std::uint16_t partition_count);
    Result<void> open_topic(Fiber& fiber, TopicId topic_id, std::uint16_t count_max);
    void retire_surplus(TopicId topic_id);
    Result<void> mark_growth(Fiber& fiber);
    std::vector<GroupId> groups_of_pair(TopicId topic_id) const;
    Result<void> remove(Fiber& fiber, const Change& change);
    Result<void> remove_uncommitted(Fiber& fiber, TopicId topic_id);
    void sweep_later();

    Env& env_;
    MetadataLog& metadata_;
    PartitionTable& partitions_;
    CatalogListeners listeners_;
    std::optional<GroupHooks> delivery_;
    bool is_in_delivery_ = false;                // run is at work in it
    std::map<GroupId, TopicId> topic_of_group_;  // the catalog forgets groups before we hear of it
    std::set<std::pair<TopicId, GroupId>> groups_by_topic_;  // the same groups
    // Opened or to be opened, each with its partition_count before the additions in the tail.
    std::map<TopicId, std::uint16_t> sources_;
    std::set<PartitionKey> ledgers_;  // the same for the logs of the delivery ledger
    std::deque<Change> changes_;
    MutationId done_through_;
    MutationId commit_saved_through_;  // by the last removal
    std::optional<Catalog> at_start_;  // what the pending sweep of leftovers goes by
    MonoTime sweep_at_ = NEVER;        // after a removal has left files
    std::optional<Error> failure_;     // of the latest attempt
    MonoTime failing_since_{};         // with failure_
    bool is_waiting_for_sync_ = false;
    bool is_growth_marked_ = false;
    bool stopping_ = false;
    Event changed_;
    TopicRemover remover_;
};

}  // namespace mortar
