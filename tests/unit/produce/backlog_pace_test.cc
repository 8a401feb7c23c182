#include "core/produce/backlog_pace.h"

#include <gtest/gtest.h>

namespace mortar::backlog_pace_test {
namespace {

// Messages of 1 KiB that a backlog gets in the second second, beside a publisher at this rate.
std::uint64_t delivered_beside(std::uint64_t published_per_ms, std::size_t waiting_count) {
    constexpr std::uint64_t BATCH = 64;
    constexpr std::int64_t BATCHES_PER_MS_MAX = 100;
    BacklogPace pace;
    MonoTime may_go_on;
    std::uint64_t delivered = 0;
    for (std::int64_t us = 0; us < 2'000'000; us += 1000 / BATCHES_PER_MS_MAX) {
        const MonoTime now = MonoTime{} + microseconds(us);
        for (std::uint64_t i = 0; us % 1000 == 0 && i < published_per_ms; ++i)
            pace.on_published(now, 1024, waiting_count);
        if (now < may_go_on) continue;
        may_go_on = pace.on_delivered(now, BATCH * 1024, BATCH);
        if (us >= 1'000'000) delivered += BATCH;
    }
    return delivered;
}

TEST(BacklogPace, gives_backlogs_twice_the_rate_of_busy_publishers) {
    const std::uint64_t delivered = delivered_beside(50, BacklogPace::BUSY_PUB_COUNT);
    EXPECT_GT(delivered, 97'000u);
    EXPECT_LT(delivered, 103'000u);
}

TEST(BacklogPace, has_a_minimum_rate_beside_slow_busy_publishers) {
    const std::uint64_t delivered = delivered_beside(1, BacklogPace::BUSY_PUB_COUNT);
    EXPECT_GT(delivered, 32'000u);
    EXPECT_LT(delivered, 34'000u);
}

TEST(BacklogPace, holds_nothing_back_while_few_pubs_wait) {
    EXPECT_EQ(delivered_beside(50, BacklogPace::BUSY_PUB_COUNT - 1), delivered_beside(0, 0));
    EXPECT_EQ(delivered_beside(0, 0), 6'400'000u);
}

TEST(BacklogPace, holds_nothing_back_beside_short_bursts) {
    BacklogPace pace;
    for (MonoTime now; now < MonoTime{} + seconds(1); now = now + milliseconds(40)) {
        pace.on_published(now, 100, 200);
        EXPECT_EQ(pace.on_delivered(now, 1u << 20, 10'000), now);
        pace.on_idle(now + milliseconds(5));
    }
}

TEST(BacklogPace, credits_each_message_of_a_batch) {
    BacklogPace pace;
    pace.on_published(MonoTime{}, 1u << 20, BacklogPace::BUSY_PUB_COUNT, 10'000);
    const MonoTime now = MonoTime{} + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(now, 1u << 20, 10'000), now + BacklogPace::WINDOW / 2);
}

TEST(BacklogPace, pauses_one_window_at_most_and_ends_with_the_publishing) {
    BacklogPace pace;
    pace.on_published(MonoTime{}, 1, BacklogPace::BUSY_PUB_COUNT);
    const MonoTime now = MonoTime{} + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(now, 16u << 20, 1), now + BacklogPace::WINDOW);
    const MonoTime later = now + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(later, 16u << 20, 1), later);
}

}  // namespace
}  // namespace mortar::backlog_pace_test
