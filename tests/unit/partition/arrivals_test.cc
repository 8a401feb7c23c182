#include "core/partition/arrivals.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <vector>

#include "core/env/rng.h"

namespace mortar::arrivals_test {
namespace {

MonoTime at_us(std::int64_t us) {
    return MonoTime{} + microseconds(us);
}

TEST(Arrivals, stay_few_and_accurate_over_many_restarts) {
    std::vector<Arrivals::Mark> saved;
    Arrivals arrivals;
    for (std::uint64_t i = 1; i <= 1000; ++i) {
        const MonoTime now = at_us(static_cast<std::int64_t>(i) * 10'000);
        arrivals = {};
        arrivals.on_opened(Sequence(i - 1), now);
        arrivals.restore(saved);
        arrivals.add(Sequence(i), 1, now);
        saved = arrivals.marks(Sequence(0), Sequence(i));
    }
    EXPECT_LT(saved.size(), 100u);
    for (std::int64_t i = 1; i <= 1000; ++i) {
        const auto present =
            static_cast<std::int64_t>(arrivals.present_at(at_us(i * 10'000)).value);
        EXPECT_LE(present, i);
        EXPECT_LE(i - present, (1000 - i) / 8);
    }
    arrivals.on_truncated(Sequence(3));
    EXPECT_EQ(arrivals.present_at(at_us(5'000'000)), Sequence(3));
}

TEST(Arrivals, take_restored_marks_in_place_of_earlier_ones_and_only_for_what_the_log_held) {
    Arrivals arrivals;
    arrivals.on_opened(Sequence(10), at_us(10'000));
    arrivals.restore({{Sequence(8), at_us(1'000)}});
    EXPECT_EQ(arrivals.present_at(at_us(2'000)), Sequence(8));
    arrivals.restore({{Sequence(3), at_us(2'000)}, {Sequence(12), at_us(6'000)}});
    EXPECT_EQ(arrivals.present_at(at_us(1'000)), Sequence(0));
    EXPECT_EQ(arrivals.present_at(at_us(2'000)), Sequence(3));
    EXPECT_EQ(arrivals.present_at(at_us(6'000)), Sequence(10));
}

TEST(Arrivals, never_take_a_record_for_older_than_it_is) {
    Arrivals arrivals;
    arrivals.on_opened(Sequence(5), at_us(10'000));
    for (std::int64_t i = 6; i <= 1000; ++i)
        arrivals.add(Sequence(static_cast<std::uint64_t>(i)), 1, at_us(i * 10'000));
    EXPECT_EQ(arrivals.present_at(at_us(9'999)), Sequence(0));
    EXPECT_EQ(arrivals.present_at(at_us(10'000)), Sequence(5));
    for (std::int64_t i = 6; i <= 1000; ++i) {
        const auto present =
            static_cast<std::int64_t>(arrivals.present_at(at_us(i * 10'000)).value);
        EXPECT_LE(present, i);
        EXPECT_LE(1000 - present, 2 * (1000 - i));
    }
    arrivals.on_truncated(Sequence(3));
    arrivals.add(Sequence(4), 1, at_us(20'000'000));
    EXPECT_EQ(arrivals.present_at(at_us(19'000'000)), Sequence(3));
}

TEST(Arrivals, know_when_each_of_the_latest_records_came) {
    Arrivals arrivals;
    EXPECT_FALSE(arrivals.time_of(Sequence(1)));
    for (std::uint64_t i = 0; i < Arrivals::SPANS_MAX; ++i)
        arrivals.add(Sequence(101 + i), 10, at_us(static_cast<std::int64_t>(i * i) * 5'000));
    for (std::uint64_t i = 0; i < Arrivals::SPANS_MAX; ++i)
        EXPECT_EQ(arrivals.time_of(Sequence(101 + i)),
                  at_us(static_cast<std::int64_t>(i * i) * 5'000));
    EXPECT_FALSE(arrivals.time_of(Sequence(100)));  // was there before
    EXPECT_FALSE(arrivals.time_of(Sequence(101 + Arrivals::SPANS_MAX)));
    EXPECT_EQ(arrivals.message_bytes(), 10 * Arrivals::SPANS_MAX);
}

// Bursts, pauses, and a steady stream, over a day: the error stays a part of the age.
TEST(Arrivals, are_known_the_less_exactly_the_longer_ago_they_are) {
    Arrivals arrivals;
    Rng rng(3);
    std::vector<MonoTime> came;
    MonoTime now{};
    for (int i = 0; i < 50'000; ++i) {
        const std::int64_t pause_us = rng.one_in(100) ? rng.between(0, 200'000'000)
                                      : rng.one_in(2) ? rng.between(0, 50'000)
                                                      : 0;
        now = now + microseconds(pause_us);
        came.push_back(now);
        arrivals.add(Sequence(came.size()), 1, now);
        if (i % 500 != 0) continue;
        for (std::size_t back = 1; back <= came.size(); back = back * 3 / 2 + 1) {
            const MonoTime exact = came[came.size() - back];
            const std::optional<MonoTime> known =
                arrivals.time_of(Sequence(came.size() - back + 1));
            ASSERT_TRUE(known.has_value());
            const std::int64_t error_us = std::abs((*known - exact).to_us());
            EXPECT_LE(error_us, 1'000 + (now - exact).to_us() * 2 / 3)
                << "record " << i << " - " << back;
        }
    }
}

TEST(Arrivals, begin_anew_where_the_log_was_cut) {
    Arrivals arrivals;
    for (std::uint64_t i = 1; i <= 10; ++i)
        arrivals.add(Sequence(i), 1, at_us(static_cast<std::int64_t>(i) * 2'000));
    arrivals.add(Sequence(6), 1, at_us(90'000));
    EXPECT_EQ(arrivals.time_of(Sequence(6)), at_us(90'000));
    EXPECT_FALSE(arrivals.time_of(Sequence(5)));
    EXPECT_FALSE(arrivals.time_of(Sequence(7)));
    EXPECT_EQ(arrivals.message_bytes(), 11u);
}

}  // namespace
}  // namespace mortar::arrivals_test
