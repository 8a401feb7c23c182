#include "core/produce/backlog_pace.h"

#include <gtest/gtest.h>

namespace mortar::backlog_pace_test {
namespace {

constexpr std::uint64_t FREE_RATE = 6'400'000;

// How publishers fare while a backlog flows freely, in percent of what they get otherwise.
struct Harm {
    std::uint64_t latency = 100;
    std::uint64_t rate = 100;
};

// Messages of 1 KiB that a backlog gets in a second, beside a publisher at this rate. It is a mean over one period of probes.
std::uint64_t delivered_beside(std::uint64_t published_per_ms, Harm harm) {
    constexpr std::uint64_t BATCH = 64;
    constexpr std::int64_t PERIOD_US = BacklogPace::WINDOW.to_us() * BacklogPace::PROBE_PERIOD;
    BacklogPace pace;
    MonoTime may_go_on;
    std::uint64_t delivered = 0;
    for (std::int64_t us = 0; us < 3 * PERIOD_US; us += 10) {
        const MonoTime now = MonoTime{} + microseconds(us);
        if (us % 1000 == 0 && published_per_ms > 0) {
            const Harm felt = now <= may_go_on ? Harm() : harm;
            const std::uint64_t count = published_per_ms * felt.rate / 100;
            pace.on_published(now, count * 1024, count);
            pace.on_committed(now, microseconds(50 * static_cast<std::int64_t>(felt.latency)));
        }
        if (now < may_go_on) continue;
        const MonoTime until = pace.on_delivered(now, BATCH * 1024, BATCH);
        if (until > now) may_go_on = until;
        if (us >= 2 * PERIOD_US) delivered += BATCH;
    }
    return delivered * 1'000'000 / PERIOD_US;
}

constexpr std::uint64_t PROBED = FREE_RATE / BacklogPace::PROBE_PERIOD;

TEST(BacklogPace, gives_backlogs_twice_the_rate_of_publishers_whose_commits_they_delay) {
    const std::uint64_t delivered = delivered_beside(50, {.latency = 400});
    EXPECT_GT(delivered, PROBED + 90'000u);
    EXPECT_LT(delivered, PROBED + 103'000u);
}

TEST(BacklogPace, holds_back_a_backlog_that_lowers_only_the_rate_of_publishers) {
    EXPECT_LT(delivered_beside(100, {.rate = 30}), PROBED + 206'000u);
}

TEST(BacklogPace, only_probes_beside_publishers_that_a_backlog_does_not_delay) {
    EXPECT_GE(delivered_beside(50, {}), FREE_RATE - PROBED);
    EXPECT_EQ(delivered_beside(0, {}), FREE_RATE);
}

TEST(BacklogPace, takes_little_from_a_backlog_for_a_light_load_however_long_its_commits_take) {
    EXPECT_GT(delivered_beside(2, {.latency = 1000}), FREE_RATE * 8 / 10);
}

TEST(BacklogPace, has_a_minimum_rate) {
    BacklogPace pace;
    pace.on_published(MonoTime{}, BacklogPace::COST_PER_SECOND_MIN / 100);
    const MonoTime now = MonoTime{} + BacklogPace::WINDOW;
    const Duration pause = pace.on_delivered(now, BacklogPace::COST_PER_SECOND_MIN / 100, 0) - now;
    EXPECT_GT(pause, milliseconds(9));
    EXPECT_LE(pause, milliseconds(10));
}

TEST(BacklogPace, credits_each_message_of_a_batch) {
    BacklogPace pace;
    pace.on_published(MonoTime{}, 1u << 20, 10'000);
    const MonoTime now = MonoTime{} + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(now, 1u << 20, 10'000), now + BacklogPace::WINDOW / 2);
}

TEST(BacklogPace, pauses_one_window_at_most_and_ends_with_the_publishing) {
    BacklogPace pace;
    pace.on_published(MonoTime{}, 4u << 20);
    const MonoTime now = MonoTime{} + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(now, 16u << 20, 1), now + BacklogPace::WINDOW);
    const MonoTime later = now + BacklogPace::WINDOW;
    EXPECT_EQ(pace.on_delivered(later, 16u << 20, 1), later);
}

}  // namespace
}  // namespace mortar::backlog_pace_test
