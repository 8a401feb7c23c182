#include "core/produce/commit_waiters.h"

#include <gtest/gtest.h>

#include <string>

namespace mortar::commit_waiters_test {
namespace {

constexpr PartitionKey FIRST{TopicId(1), PartitionIndex(0)};
constexpr PartitionKey SECOND{TopicId(1), PartitionIndex(1)};
using Outcomes = std::vector<std::string>;

MonoTime at(std::int64_t second) {
    return MonoTime{} + seconds(second);
}

// A protocol that has nothing in common with the native one.
struct Requests {
    void add(PartitionKey key, std::uint64_t sequence, MonoTime since, bool is_duplicate = false,
             MonoTime deadline = NEVER) {
        PublishCompletion completion([this, sequence](const Result<PublishReceipt>& outcome) {
            if (!outcome.ok()) return outcomes.push_back(std::to_string(sequence) + " failed");
            outcomes.push_back(std::to_string(outcome->sequence.value) +
                               (outcome->is_duplicate ? " again" : ""));
        });
        waiters.add(key, {std::move(completion), Sequence(sequence), since, deadline,
                          is_duplicate ? 0U : 1U << 20});
    }
    void commit(PartitionKey key, std::uint64_t through, MonoTime now = at(3)) {
        waiters.complete(key, {{}, Sequence(through), LeaderEpoch(1)}, now);
    }

    Outcomes outcomes;
    CommitWaiters waiters;
};

TEST(CommitWaiters, completes_a_retry_with_its_original_and_before_newer_messages) {
    Requests requests;
    requests.add(FIRST, 1, at(1));
    requests.add(FIRST, 2, at(2));
    requests.add(SECOND, 1, at(2));
    requests.add(FIRST, 1, at(3), true);
    requests.commit(FIRST, 1);
    EXPECT_EQ(requests.outcomes, (Outcomes{"1", "1 again"}));
    EXPECT_EQ(requests.waiters.count(), 2u);
}

TEST(CommitWaiters, does_not_take_the_last_commit_of_a_group_for_an_unloaded_one) {
    Requests requests;
    requests.add(FIRST, 1, at(0));
    requests.commit(FIRST, 1, at(0) + milliseconds(250));
    requests.add(FIRST, 2, at(1));
    requests.add(SECOND, 1, at(1));
    requests.commit(SECOND, 1, at(2));
    requests.commit(FIRST, 2, at(2));
    requests.add(FIRST, 3, at(2));
    requests.add(FIRST, 4, at(2));
    requests.commit(FIRST, 4, at(3));
    EXPECT_TRUE(requests.waiters.has_room_after(2U << 20));
    EXPECT_FALSE(requests.waiters.has_room_after(3U << 20));
}

TEST(CommitWaiters, gives_a_retry_the_deadline_of_the_request_that_it_overtakes) {
    Requests requests;
    requests.add(FIRST, 2, at(2));
    requests.add(FIRST, 1, at(3), true);
    requests.add(SECOND, 7, at(4));
    EXPECT_EQ(requests.waiters.oldest_since(), at(2));
    EXPECT_EQ(requests.waiters.fail_overdue(at(4)), std::vector{FIRST});
    EXPECT_EQ(requests.outcomes, (Outcomes{"1 failed", "2 failed"}));
    EXPECT_EQ(requests.waiters.oldest_since(), at(4));
}

TEST(CommitWaiters, keeps_a_request_until_its_own_deadline_and_frees_the_window_of_a_stall) {
    Requests requests;
    requests.add(FIRST, 1, at(0), false, at(30));
    requests.add(FIRST, 2, at(0));
    EXPECT_FALSE(requests.waiters.has_room_after(0));
    EXPECT_EQ(requests.waiters.fail_overdue(at(2)), std::vector{FIRST});
    EXPECT_TRUE(requests.waiters.has_room_after(0));
    requests.waiters.fail_overdue(at(29));
    EXPECT_EQ(requests.outcomes, (Outcomes{"2 failed"}));
    requests.waiters.fail_overdue(at(30));
    EXPECT_EQ(requests.outcomes, (Outcomes{"2 failed", "1 failed"}));
}

TEST(CommitWaiters, fails_nothing_in_a_queue_that_moves_except_a_partition_that_never_does) {
    Requests requests;
    requests.add(SECOND, 1, at(0));
    for (std::uint64_t sequence = 1; sequence <= 20; ++sequence)
        requests.add(FIRST, sequence, at(0));
    for (std::int64_t second = 1; second < 20; ++second) {
        requests.commit(FIRST, static_cast<std::uint64_t>(second), at(second));
        EXPECT_EQ(requests.waiters.fail_overdue(at(second)).size(), second == 10 ? 1U : 0U);
    }
    EXPECT_EQ(requests.waiters.count(), 1U);
    EXPECT_EQ(requests.waiters.fail_overdue(at(21)), std::vector{FIRST});
}

TEST(CommitWaiters, reuses_an_idle_queue_for_another_partition) {
    Requests requests;
    requests.add(FIRST, 1, at(1));
    requests.commit(FIRST, 1);
    requests.waiters.forget_idle();
    EXPECT_FALSE(requests.waiters.has_partitions());
    requests.add(SECOND, 5, at(2));
    requests.commit(FIRST, 9);
    requests.waiters.fail_all(make_error(ErrorCode::PRODUCER_EPOCH_STALE));
    EXPECT_EQ(requests.outcomes, (Outcomes{"1", "5 failed"}));
}

TEST(Completion, releases_its_callback_once_whether_it_is_called_replaced_or_dropped) {
    const auto calls = std::make_shared<int>(0);
    const auto make = [&calls] {
        return Completion<int>([held = calls](const Result<int>& outcome) { *held += *outcome; });
    };
    {
        Completion<int> called = make();
        Completion<int> replaced = make();
        const Completion<int> dropped = make();
        replaced = std::move(called);
        EXPECT_EQ(calls.use_count(), 3);
        replaced.complete(5);
        EXPECT_FALSE(replaced.is_pending());
        EXPECT_EQ(calls.use_count(), 2);
    }
    EXPECT_EQ(calls.use_count(), 1);
    EXPECT_EQ(*calls, 5);
}

}  // namespace
}  // namespace mortar::commit_waiters_test
