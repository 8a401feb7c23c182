#include "core/meta/promoted_ends.h"

#include <gtest/gtest.h>

namespace mortar::promoted_ends_test {
namespace {

bool is_at(const TopicSettings& settings, std::uint16_t partition, std::uint64_t last,
           bool otherwise) {
    return ends_at_promotion(settings, PartitionIndex(partition), Sequence(last), otherwise);
}

TEST(PromotedEnds, tell_which_partitions_have_had_no_record_since) {
    const TopicSettings listed{{SETTING_PROMOTED_ENDS, "5,0,70"}, {SETTING_PROMOTED_END_SUM, "75"}};
    EXPECT_TRUE(is_at(listed, 0, 5, false));
    EXPECT_TRUE(is_at(listed, 1, 0, false));
    EXPECT_TRUE(is_at(listed, 2, 70, false));
    EXPECT_FALSE(is_at(listed, 0, 6, true));
    EXPECT_FALSE(is_at(listed, 3, 70, true)) << "it was added later";
    EXPECT_FALSE(is_at({}, 0, 0, true)) << "it has never been a mirror";
}

TEST(PromotedEnds, that_are_only_a_sum_bound_each_partition) {
    const TopicSettings summed{{SETTING_PROMOTED_END_SUM, "75"}};
    EXPECT_TRUE(is_at(summed, 0, 75, true));
    EXPECT_FALSE(is_at(summed, 0, 75, false));
    EXPECT_FALSE(is_at(summed, 0, 76, true));
}

}  // namespace
}  // namespace mortar::promoted_ends_test
