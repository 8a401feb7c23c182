#include "core/log/truncation_points.h"

#include <gtest/gtest.h>

#include <initializer_list>

namespace mortar::truncation_points_test {
namespace {

constexpr std::uint64_t CUT_ID = 7;

std::vector<Sequence> sequences(std::initializer_list<std::uint64_t> values) {
    std::vector<Sequence> all;
    for (const std::uint64_t value : values)
        all.emplace_back(value);
    return all;
}

// The checkpoint covers the records before 30.
TruncationPoints compare(std::initializer_list<std::uint64_t> points, std::vector<Sequence> bases,
                         std::uint64_t manifest_cut_id = CUT_ID) {
    const Checkpoint checkpoint{Sequence(30), 0, CUT_ID, sequences(points)};
    JournalEntry entry;
    entry.progress.cut_id = manifest_cut_id;
    return {checkpoint, std::move(bases), JournalReplay(entry, checkpoint, true, true)};
}

TEST(TruncationPoints, a_point_without_its_segment_is_lost_unless_it_was_trimmed) {
    const TruncationPoints found = compare({3, 5, 10, 20, 30}, sequences({5, 20}));
    EXPECT_EQ(found.points(), sequences({10, 20, 30}));
    EXPECT_EQ(found.lost(), sequences({10, 30}));
    EXPECT_FALSE(found.was_interrupted());
    EXPECT_FALSE(found.must_be_saved());
}

TEST(TruncationPoints, a_truncation_that_the_manifest_lacks_was_only_interrupted) {
    const TruncationPoints found = compare({10, 30}, sequences({1}), CUT_ID + 1);
    EXPECT_EQ(found.points(), sequences({10}));
    EXPECT_EQ(found.lost(), sequences({10}));
    EXPECT_TRUE(found.was_interrupted());
    EXPECT_TRUE(found.must_be_saved());
}

TEST(TruncationPoints, later_segments_count_only_while_the_manifest_lacks_the_truncation) {
    for (const bool is_new : {false, true}) {
        TruncationPoints found = compare({10}, sequences({1, 10, 20}), CUT_ID + (is_new ? 1 : 0));
        found.complete();
        EXPECT_EQ(found.points(), is_new ? sequences({10, 20}) : sequences({10}));
        EXPECT_EQ(found.must_be_saved(), is_new);
    }
}

TEST(TruncationPoints, a_truncated_log_without_points_takes_its_newest_segments) {
    std::vector<Sequence> bases;
    for (std::uint64_t base = 1; base <= TRUNCATION_POINTS_MAX + 5; ++base)
        bases.emplace_back(base);
    TruncationPoints found = compare({}, bases);
    found.complete();
    EXPECT_EQ(found.points(), std::vector<Sequence>(bases.begin() + 5, bases.end()));
}

}  // namespace
}  // namespace mortar::truncation_points_test
