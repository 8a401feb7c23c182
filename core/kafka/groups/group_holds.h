// GroupHolds tells retention what the Kafka groups still need and what they have settled, for one term of a leader.
// A group needs everything from its offset on, and all of a partition in which it has none. It has settled what lies between its
// lowest offset and its current one. The messages before its first commit count only if Kafka consumers have fetched them all,
// because it may have started at the end.
// Suspends: wait_loaded.
#pragma once

#include <deque>

#include "core/kafka/groups/group_topics.h"
#include "core/retention/kafka_groups.h"

namespace mortar::kafka {

// The records from that offset on that have been removed from the partition.
std::uint64_t removed_from(const TopicView& view, const Topic& topic, PartitionIndex partition,
                           std::uint64_t offset);

class GroupHolds final : public KafkaGroups {
  public:
    // All outlive it.
    struct Parts {
        const MetadataLog& metadata;
        const TopicView& view;
        const CoordinatorLog& log;
        GroupTopics& topics;
        std::function<bool()> is_loaded;
        std::function<Result<void>(Fiber&)> load;
    };

    explicit GroupHolds(Parts parts) : parts_(std::move(parts)) {}

    void on_fetched(PartitionKey key, Sequence first, Sequence last);
    // Sets lowest_offset in a commit that follows fetches from the start of its partition.
    void mark_read_from_start(std::string_view group, Offsets& offsets) const;

    // Before these offsets are committed. What was removed ahead of the group's old offsets stays counted once it moves on.
    void count_expired(std::string_view group, const Offsets& offsets);

    using Released = std::map<PartitionKey, Sequence>;
    // What the group releases now in the partitions that these offsets name.
    Released released_by(std::string_view group, const Offsets& offsets) const;
    // The same in all partitions of the topics in which it has an offset.
    Released released_by(std::string_view group) const;
    // A failover may undo a commit or a deletion until it is stored, so the offsets that it replaces hold until then.
    void hold_until(const Stored& stored, std::string_view group, Released before);

    std::optional<std::vector<Progress>> progress_in(const Topic& topic) override;
    std::vector<TopicId> take_changed_topics() override;
    Result<void> wait_loaded(Fiber& fiber) override;

  private:
    struct Replaced {
        Stored stored;
        std::string group;
        Released before;
    };

    const Catalog& catalog() const { return parts_.metadata.catalog(); }
    const CommittedOffset* find_offset(std::string_view group, PartitionKey key) const;
    SettledRange settled_by(std::string_view group, PartitionKey key) const;
    void drop_stored();

    Parts parts_;
    std::deque<Replaced> replaced_;  // one for each commit under way, oldest first
    std::set<TopicId> revisits_;     // their progress changes without a request
    // Each message up to here was fetched in this term, or is settled or removed.
    std::map<PartitionKey, Sequence> fetched_;
    std::size_t pruned_count_ = 0;  // of fetched_, when it last lost its deleted topics
};

}  // namespace mortar::kafka
