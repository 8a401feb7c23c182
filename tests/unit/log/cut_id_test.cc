#include "core/log/cut_id.h"

#include <gtest/gtest.h>

namespace mortar::cut_id_test {
namespace {

TEST(CutId, each_follows_all_before_it_also_across_the_wrap) {
    for (const std::uint64_t first : {std::uint64_t{0}, UINT64_MAX / 3, UINT64_MAX - 5}) {
        std::uint64_t cut_id = first;
        for (const std::uint64_t random : {std::uint64_t{0}, UINT64_MAX, std::uint64_t{77}}) {
            cut_id = next_cut_id(cut_id, random);
            EXPECT_TRUE(is_earlier_cut_id(first, cut_id));
            EXPECT_FALSE(is_earlier_cut_id(cut_id, first));
        }
        EXPECT_FALSE(is_earlier_cut_id(first, first));
    }
    EXPECT_NE(next_cut_id(0 - CUT_ID_STEP_MIN, 0), 0u);
}

TEST(CutId, those_of_earlier_releases_follow_only_zero) {
    constexpr std::uint64_t ONE = 0x9E3779B97F4A7C15;
    constexpr std::uint64_t OTHER = 0x2545F4914F6CDD1D;
    EXPECT_FALSE(is_earlier_cut_id(ONE, OTHER));
    EXPECT_FALSE(is_earlier_cut_id(OTHER, ONE));
    EXPECT_TRUE(is_earlier_cut_id(0, ONE));
}

}  // namespace
}  // namespace mortar::cut_id_test
