// RetentionHolds decides how much of what a policy or a purge names may go, and says what keeps the rest.
// A group releases what it has settled in a committed ledger event and has not parked, and what lies before its start. What a
// running backup has yet to copy stays. Removal "when settled" needs more: some group must really have settled each message, and
// no reader may be about to read it.
// Kafka's consumer groups count for that and for a native purge, but not for the limits. Share queues count as native groups do,
// except against Kafka's own retention settings and DeleteRecords, which make their messages expire.
// Suspends: wait_for_kafka_groups.
#pragma once

#include <algorithm>
#include <map>
#include <span>
#include <vector>

#include "core/backup/backup_source.h"
#include "core/deliver/group_store.h"
#include "core/read/topic_view.h"
#include "core/retention/kafka_groups.h"

namespace mortar {

using Positions = std::vector<Sequence>;  // one for each partition

struct RetentionGoal {
    Positions
        through;  // what a limit or a purge names; it lacks the partitions that were added since
    bool drops_unsettled = false;
    bool when_settled = false;
    bool spares_kafka_groups = false;       // they hold messages against `through`
    bool passes_transactions = false;       // otherwise it stops at the stable position
    std::vector<GroupId> idle_groups = {};  // ascending; they have lost their hold
    Positions idle_through = {};       // their messages expire up to here; as long as `through`
    bool spares_dead_letters = false;  // those that wait for a replay hold against `through`
    // The part of `through` that was asked for in Kafka's terms. Empty if there is none.
    Positions kafka_through = {};

    // A member may have joined since the goal was set.
    bool is_idle(const ConsumerGroup& group) const {
        return group.members.empty() && std::ranges::binary_search(idle_groups, group.group_id);
    }
    // The group of `dlq replay` has the name of its dead-letter topic. It holds nothing against a limit, which is set on such a
    // topic to remove the letters that nobody replays.
    bool expires_for(const ConsumerGroup& group, const Topic& topic) const {
        if (group.is_share_queue() && !kafka_through.empty()) return true;
        return drops_unsettled || is_idle(group) ||
               (!spares_dead_letters && topic.is_twin() && group.name == topic.name);
    }
    // The last message that expires for such a group.
    Sequence expiry_of(const ConsumerGroup& group, std::size_t partition) const {
        return is_idle(group) ? idle_through[partition] : expiry_in_use(group, partition);
    }
    // The same if it is not idle.
    Sequence expiry_in_use(const ConsumerGroup& group, std::size_t partition) const {
        if (drops_unsettled || !group.is_share_queue()) return through[partition];
        return kafka_through.empty() ? Sequence(0) : kafka_through[partition];
    }
};

class RetentionHolds {
  public:
    struct Decision {
        Positions through;
        RetentionHold hold;
    };
    // A group that keeps messages which the goal would otherwise remove.
    struct Holder {
        std::uint64_t message_count = 0;
        std::uint64_t position = 0;  // changes when the group makes progress
        bool exceeds_limit = false;  // otherwise it only holds what other groups have settled
    };

    // A reader holds its position for reader_hold after each request, and at most twice as long.
    RetentionHolds(const Clock& clock, const MetadataLog& metadata, PartitionTable& partitions,
                   const GroupStore& store, const BackupSource& backups, Duration reader_hold)
        : clock_(clock),
          metadata_(metadata),
          partitions_(partitions),
          store_(store),
          backups_(backups),
          reader_hold_(reader_hold) {}

    // The readers of the previous leader get the same time to return.
    void start() { readers_known_at_ = clock_.now() + reader_hold_; }
    // Null: there are none.
    void set_kafka_groups(KafkaGroups* groups) { kafka_groups_ = groups; }
    // Fails as KafkaGroups::wait_loaded does.
    Result<void> wait_for_kafka_groups(Fiber& fiber, TopicId topic_id);
    std::vector<TopicId> take_changed_topics() {
        return kafka_groups_ == nullptr ? std::vector<TopicId>()
                                        : kafka_groups_->take_changed_topics();
    }
    void on_reader(const Topic& topic, std::span<const ReadPosition> positions);
    void forget(TopicId topic_id) { readers_.erase(topic_id); }

    // With AFTER_EXPIRY, it is the decision once the groups for which the goal expires messages have let go of them.
    enum class Moment : std::uint8_t { NOW, AFTER_EXPIRY };
    Decision decide(const Topic& topic, const RetentionGoal& goal,
                    Moment moment = Moment::NOW) const;
    struct Preview {
        Decision decision;  // after expiry
        Positions settled;  // the part of it that no group needs
    };
    // It reads the Kafka groups' offsets only once, because there can be millions.
    Preview preview(const Topic& topic, const RetentionGoal& goal) const;
    // By name. Of the Kafka groups, it knows only the slowest in each partition.
    std::map<std::string, Holder> holders(const Topic& topic, const RetentionGoal& goal) const;
    // What the goal would remove if no group held messages.
    Positions unheld(const Topic& topic, const RetentionGoal& goal) const;
    // The last sequence before the oldest open transaction that the goal must respect; the highest of all if there is none.
    Sequence before_transactions(PartitionKey key, const RetentionGoal& goal) const;
    // Every message up to here is removed, or some group has settled it.
    Positions settled_by_any(const Topic& topic) const;

  private:
    using Groups = std::vector<const ConsumerGroup*>;
    struct Bound {
        Sequence through{UINT64_MAX};
        RetentionHold::Kind kind = RetentionHold::Kind::NONE;
        std::string_view group = {};

        void lower_to(const Bound& other) {
            if (other.through < through) *this = other;
        }
    };
    // The lowest released positions that readers had in two consecutive periods of reader_hold.
    struct Readers {
        std::int64_t period = 0;
        Positions current;
        Positions previous;
    };

    std::int64_t period() const { return clock_.now().ns / reader_hold_.ns; }
    Groups groups_of(TopicId topic_id) const;
    // Null also for a topic that Kafka clients cannot see.
    KafkaGroups* kafka_groups_for(const Topic& topic) const {
        return topic.is_twin() || topic.is_internal() ? nullptr : kafka_groups_;
    }
    std::vector<KafkaGroups::Progress> kafka_progress(const Topic& topic,
                                                      const RetentionGoal& goal) const;
    Decision decide(const Topic& topic, const RetentionGoal& goal, Moment moment,
                    const std::vector<KafkaGroups::Progress>& kafka) const;
    Positions unheld(const Topic& topic, const RetentionGoal& goal,
                     const std::vector<KafkaGroups::Progress>& kafka) const;
    Bound released_by(const ConsumerGroup& group, std::size_t partition,
                      Sequence parked_after) const;
    Bound letters_released_by(const ConsumerGroup& group, std::size_t partition) const;
    Bound released_by_readers(TopicId topic_id, std::size_t partition) const;
    Sequence settled_by_any(const Topic& topic, const Groups& groups, std::size_t partition,
                            std::vector<SettledRange> ranges = {}) const;

    const Clock& clock_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    const GroupStore& store_;
    const BackupSource& backups_;
    KafkaGroups* kafka_groups_ = nullptr;
    Duration reader_hold_;
    MonoTime readers_known_at_ = NEVER;
    std::map<TopicId, Readers> readers_;
};

}  // namespace mortar
