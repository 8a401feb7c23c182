#include "core/ledger/runs.h"

#include <gtest/gtest.h>

#include <set>

#include "core/env/rng.h"

namespace mortar::runs_test {
namespace {

// Messages of one colour, numbered: the number of the first is kept, each next has one more.
struct Painted {
    Sequence first;
    std::uint32_t count = 1;
    std::uint32_t colour = 0;
    std::uint64_t number = 0;
    bool operator==(const Painted&) const = default;
    void drop_front(std::uint32_t dropped_count) {
        first = first.plus(dropped_count);
        count -= dropped_count;
        number += dropped_count;
    }
};

constexpr std::uint32_t RED = 1;

struct RedIndex {
    struct Summary {
        bool has_red = false;
        void add(const Painted& run) { has_red = has_red || run.colour == RED; }
        bool operator==(const Summary&) const = default;
    };
    void update(Sequence chunk, const Summary& before, const Summary& after) {
        if (after.has_red) {
            EXPECT_TRUE(before.has_red || red_chunks.insert(chunk).second);
        } else if (before.has_red) {
            EXPECT_EQ(red_chunks.erase(chunk), 1u);
        }
    }
    std::set<Sequence> red_chunks;
};
using Painting = RunList<Painted, RedIndex>;

struct Dot {
    std::uint32_t colour;
    std::uint64_t number;
};
using Dots = std::map<std::uint64_t, Dot>;

void compare(const Painting& painting, const Dots& dots) {
    painting.check();
    ASSERT_EQ(painting.message_count(), dots.size());
    auto dot = dots.begin();
    painting.for_each([&](const Painted& run) {
        for (std::uint32_t i = 0; i < run.count; ++i, ++dot) {
            ASSERT_EQ(run.first.value + i, dot->first);
            ASSERT_EQ(run.colour, dot->second.colour);
            ASSERT_EQ(run.number + i, dot->second.number);
        }
    });
    const auto first_red = std::find_if(dots.begin(), dots.end(),
                                        [](const auto& d) { return d.second.colour == RED; });
    ASSERT_EQ(painting.index().red_chunks.empty(), first_red == dots.end());
    if (first_red == dots.end()) return;
    const auto runs = painting.chunk(*painting.index().red_chunks.begin());
    const auto found = std::find_if(runs.begin(), runs.end(),
                                    [](const Painted& run) { return run.colour == RED; });
    ASSERT_NE(found, runs.end());
    ASSERT_EQ(found->first.value, first_red->first);
}

TEST(RunList, agrees_with_a_plain_map) {
    for (std::uint64_t seed = 1; seed <= 30; ++seed) {
        Rng rng(seed);
        Painting painting;
        Dots dots;
        const std::uint64_t span = 50 + rng.below(3000);
        const std::uint64_t length_max = 1 + rng.below(40);
        for (int step = 0; step < 3000; ++step) {
            const std::uint64_t first = 1 + rng.below(span);
            const auto count = static_cast<std::uint32_t>(1 + rng.below(length_max));
            if (rng.one_in(3)) {
                painting.erase(Sequence(first), Sequence(first + count));
                dots.erase(dots.lower_bound(first), dots.lower_bound(first + count));
            } else {
                // Numbers that go on from the left let neighbours join now and then.
                const auto colour = static_cast<std::uint32_t>(rng.below(3));
                const std::uint64_t number = rng.one_in(2) ? first : rng.below(100);
                painting.put({Sequence(first), count, colour, number});
                for (std::uint32_t i = 0; i < count; ++i)
                    dots[first + i] = {colour, number + i};
            }
            const std::uint64_t from = rng.below(span);
            const std::uint64_t end = from + rng.below(50);
            const auto next = painting.next(Sequence(from), Sequence(end));
            const auto dot = dots.lower_bound(from);
            ASSERT_EQ(next.has_value(), dot != dots.end() && dot->first < end);
            if (next) {
                ASSERT_EQ(next->first.value, dot->first);
                ASSERT_EQ(next->number, dot->second.number);
                ASSERT_LE(next->first.value + next->count, end);
            }
            if (step % 50 == 0) compare(painting, dots);
        }
        compare(painting, dots);
        painting.change_all([](Painted& run) { run.colour = run.colour == RED ? 0 : RED; });
        for (auto& [sequence, dot] : dots)
            dot.colour = dot.colour == RED ? 0 : RED;
        compare(painting, dots);
        painting.erase(Sequence(0), Sequence(span + 100));
        EXPECT_EQ(painting.message_count(), 0u);
        painting.check();
    }
}

TEST(RunList, neighbours_that_stand_the_same_way_are_one_run) {
    Painting painting;
    const auto run_count = [&] {
        std::size_t count = 0;
        painting.for_each([&](const Painted&) { ++count; });
        return count;
    };
    constexpr std::uint64_t COUNT = 10'000;
    for (std::uint64_t s = 1; s <= COUNT; ++s)
        painting.put({Sequence(s), 1, 7, s});
    EXPECT_EQ(run_count(), 1u);
    for (std::uint64_t s = 2; s <= COUNT; s += 2)
        painting.put({Sequence(s), 1, 8, s});
    EXPECT_EQ(run_count(), COUNT);
    for (std::uint64_t s = 2; s <= COUNT; s += 2)
        painting.put({Sequence(s), 1, 7, s});
    EXPECT_LT(run_count(), COUNT / CHUNK_RUN_COUNT_MAX) << "but for borders of chunks";
    painting.check();
}

}  // namespace
}  // namespace mortar::runs_test
