#include "core/kafka/groups/assignors.h"

#include <tuple>

namespace mortar::kafka {
namespace {

// Subscribers that one run may examine. Only many different, overlapping subscriptions need more; the next run then continues.
constexpr std::size_t BALANCE_STEP_COUNT_MAX = 20'000'000;

std::vector<PartitionSet> assign_ranges(const std::vector<AssignedTopic>& topics,
                                        std::size_t member_count) {
    std::vector<PartitionSet> targets(member_count);
    for (const auto& [topic_id, partition_count, subscribers] : topics) {
        const std::size_t longer_count = partition_count % subscribers.size();
        std::uint16_t next = 0;
        for (std::size_t place = 0; place < subscribers.size(); ++place) {
            const auto end = static_cast<std::uint16_t>(
                next + partition_count / subscribers.size() + (place < longer_count ? 1 : 0));
            for (; next < end; ++next)
                targets[subscribers[place]].insert({topic_id, PartitionIndex(next)});
        }
        MORTAR_ASSERT(next == partition_count);
    }
    return targets;
}

class UniformAssignor {
  public:
    UniformAssignor(const std::vector<AssignedTopic>& topics, std::size_t member_count)
        : topics_(topics), loads_(member_count) {}

    std::vector<PartitionSet> assign(const std::vector<PartitionSet>& previous) {
        for (const auto& [subscriber_count, topic, partition] : keep(previous))
            give(lightest_of(*pool_of_[topic]), {partition, topic});
        while (step_count_ < BALANCE_STEP_COUNT_MAX && try_to_move_one()) {
        }
        std::vector<PartitionSet> targets(loads_.size());
        for (const auto& [subscribers, pool] : pools_) {
            for (const Share& share : pool) {
                for (const auto& [partition, topic] : share.slots)
                    targets[share.member].insert(
                        {topics_[topic].topic_id, PartitionIndex(partition)});
            }
        }
        return targets;
    }

  private:
    // A partition, and the index of its topic. The highest moves first, so a new member gets a part of each topic.
    using Slot = std::pair<std::uint16_t, std::size_t>;
    struct Share {
        std::size_t member = 0;
        std::set<Slot> slots = {};
    };
    // The partitions of all topics that have the same subscribers. Most groups have one pool.
    using Pool = std::vector<Share>;
    // Subscriber count, topic and partition: those with the fewest choices come first.
    using Unassigned = std::set<std::tuple<std::size_t, std::size_t, std::uint16_t>>;

    Unassigned keep(const std::vector<PartitionSet>& previous) {
        std::map<PartitionKey, std::size_t> holders;
        for (std::size_t member = 0; member < previous.size(); ++member) {
            for (const PartitionKey key : previous[member])
                holders[key] = member;
        }
        Unassigned unassigned;
        for (std::size_t topic = 0; topic < topics_.size(); ++topic) {
            Pool& pool = *pool_of_.emplace_back(&pool_for(topics_[topic].subscribers));
            for (std::uint16_t partition = 0; partition < topics_[topic].partition_count;
                 ++partition) {
                const auto holder =
                    holders.find({topics_[topic].topic_id, PartitionIndex(partition)});
                const std::size_t member = holder == holders.end() ? SIZE_MAX : holder->second;
                const auto share = std::ranges::lower_bound(pool, member, {}, &Share::member);
                if (share != pool.end() && share->member == member) {
                    give(*share, {partition, topic});
                } else {
                    unassigned.emplace(pool.size(), topic, partition);
                }
            }
        }
        return unassigned;
    }

    Pool& pool_for(const std::vector<std::size_t>& subscribers) {
        Pool& pool = pools_[subscribers];
        while (pool.size() < subscribers.size())
            pool.push_back({subscribers[pool.size()]});
        return pool;
    }

    // From the heaviest member that can give one, to the lightest that can take it.
    bool try_to_move_one() {
        Share* from = nullptr;
        Share* to = nullptr;
        for (auto& [subscribers, pool] : pools_) {
            step_count_ += pool.size();
            Share& taker = lightest_of(pool);
            for (Share& giver : pool) {
                if (giver.slots.empty() || loads_[giver.member] < loads_[taker.member] + 2)
                    continue;
                if (from != nullptr && !is_better_move(giver, taker, *from, *to)) continue;
                from = &giver;
                to = &taker;
            }
        }
        if (from == nullptr) return false;
        --loads_[from->member];
        give(*to, from->slots.extract(std::prev(from->slots.end())).value());
        return true;
    }

    bool is_better_move(const Share& from, const Share& to, const Share& best_from,
                        const Share& best_to) const {
        if (from.member != best_from.member) return weight_of(from) > weight_of(best_from);
        if (to.member != best_to.member) return weight_of(to) < weight_of(best_to);
        return *from.slots.rbegin() > *best_from.slots.rbegin();
    }

    std::pair<std::size_t, std::size_t> weight_of(const Share& share) const {
        return {loads_[share.member], share.member};
    }
    Share& lightest_of(Pool& pool) const {
        return *std::ranges::min_element(pool, {},
                                         [this](const Share& each) { return weight_of(each); });
    }
    void give(Share& share, Slot slot) {
        share.slots.insert(slot);
        ++loads_[share.member];
    }

    const std::vector<AssignedTopic>& topics_;
    std::vector<std::size_t> loads_;                  // by member
    std::map<std::vector<std::size_t>, Pool> pools_;  // by subscribers
    std::vector<Pool*> pool_of_;                      // by topic
    std::size_t step_count_ = 0;
};

}  // namespace

std::optional<Assignor> assignor_named(std::string_view name) {
    for (const Assignor assignor : {Assignor::UNIFORM, Assignor::RANGE}) {
        if (assignor_name(assignor) == name) return assignor;
    }
    return std::nullopt;
}

std::string_view assignor_name(Assignor assignor) {
    return assignor == Assignor::RANGE ? "range" : "uniform";
}

std::vector<PartitionSet> assign_partitions(Assignor assignor,
                                            const std::vector<AssignedTopic>& topics,
                                            const std::vector<PartitionSet>& previous) {
    for (const AssignedTopic& topic : topics)
        MORTAR_ASSERT(!topic.subscribers.empty());
    if (assignor == Assignor::RANGE) return assign_ranges(topics, previous.size());
    return UniformAssignor(topics, previous.size()).assign(previous);
}

}  // namespace mortar::kafka
