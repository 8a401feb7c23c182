#include "core/kafka/groups/assignors.h"

#include <gtest/gtest.h>

#include <numeric>
#include <random>

namespace mortar::kafka::assignors_test {

using Targets = std::vector<PartitionSet>;

std::vector<AssignedTopic> shared_topics(std::size_t member_count,
                                         const std::vector<std::uint16_t>& partition_counts) {
    std::vector<std::size_t> members(member_count);
    std::iota(members.begin(), members.end(), 0);
    std::vector<AssignedTopic> topics;
    topics.reserve(partition_counts.size());
    for (const std::uint16_t count : partition_counts)
        topics.push_back({TopicId(static_cast<std::uint32_t>(topics.size())), count, members});
    return topics;
}

void expect_complete_and_balanced(const std::vector<AssignedTopic>& topics,
                                  const Targets& targets) {
    PartitionSet seen;
    for (std::size_t member = 0; member < targets.size(); ++member) {
        for (const PartitionKey key : targets[member]) {
            const AssignedTopic& topic = topics.at(key.topic_id.value);
            ASSERT_TRUE(seen.insert(key).second && key.partition.value < topic.partition_count);
            ASSERT_EQ(std::ranges::count(topic.subscribers, member), 1);
            for (const std::size_t other : topic.subscribers)
                ASSERT_LE(targets[member].size(), targets[other].size() + 1);
        }
    }
    std::size_t total = 0;
    for (const AssignedTopic& topic : topics)
        total += topic.partition_count;
    EXPECT_EQ(seen.size(), total);
}

TEST(KafkaAssignors, range_splits_equal_topics_alike) {
    std::string text;
    for (const PartitionSet& target :
         assign_partitions(Assignor::RANGE, shared_topics(3, {5, 5}), Targets(3))) {
        for (const PartitionKey key : target)
            text += std::to_string(key.partition.value);
        text += ' ';
    }
    EXPECT_EQ(text, "0101 2323 44 ");
}

TEST(KafkaAssignors, uniform_moves_only_the_share_of_who_joins_or_leaves) {
    Targets targets;
    for (std::size_t step = 1; step < 80; ++step) {
        const std::size_t count = std::min(step, 80 - step);
        const bool joins = count > targets.size();
        targets.resize(count);
        const std::vector<AssignedTopic> topics = shared_topics(count, {17, 1, 12});
        const Targets next = assign_partitions(Assignor::UNIFORM, topics, targets);
        expect_complete_and_balanced(topics, next);
        for (std::size_t i = 0; i + 1 < count; ++i)
            EXPECT_TRUE(joins ? std::ranges::includes(targets[i], next[i])
                              : std::ranges::includes(next[i], targets[i]));
        EXPECT_TRUE(!joins || next.back().size() == 30 / count);
        targets = next;
    }
}

TEST(KafkaAssignors, uniform_balances_different_subscriptions_and_then_rests) {
    std::mt19937 random(1);
    Targets targets(6);
    for (int round = 0; round < 300; ++round) {
        std::vector<AssignedTopic> topics =
            shared_topics(6, {1, 3, 8, static_cast<std::uint16_t>(1 + random() % 20)});
        for (AssignedTopic& topic : topics)
            std::erase_if(topic.subscribers, [&, kept = random() % 6](std::size_t each) {
                return each != kept && random() % 2 == 0;
            });
        targets = assign_partitions(Assignor::UNIFORM, topics, targets);
        expect_complete_and_balanced(topics, targets);
        EXPECT_TRUE(assign_partitions(Assignor::UNIFORM, topics, targets) == targets);
    }
}

}  // namespace mortar::kafka::assignors_test
