#include "core/peer/cluster_id.h"

#include <gtest/gtest.h>

namespace mortar::peer::cluster_id_test {

Identity node_of(const ClusterId& cluster_id, bool is_unwritten) {
    Identity identity;
    identity.cluster_id = cluster_id;
    if (is_unwritten) identity.is_unwritten = true;
    return identity;
}

TEST(ClusterId, a_drawn_id_keeps_the_archive_and_is_never_provisional) {
    const ClusterId restored = provisional_cluster_id(7, LeaderEpoch(LEADER_EPOCH_MAX));
    EXPECT_TRUE(is_provisional(restored));
    EXPECT_FALSE(is_provisional(ClusterId{}));
    for (const std::uint64_t random : {std::uint64_t{0}, std::uint64_t{1} << 48, UINT64_MAX}) {
        const ClusterId drawn = draw_cluster_id(restored, random);
        EXPECT_FALSE(is_provisional(drawn));
        EXPECT_TRUE(is_same_archive(drawn, restored));
        EXPECT_EQ(archive_epoch(drawn), LeaderEpoch(LEADER_EPOCH_MAX));
    }
    EXPECT_FALSE(
        is_same_archive(restored, provisional_cluster_id(8, LeaderEpoch(LEADER_EPOCH_MAX))));
}

TEST(ClusterId, only_unwritten_nodes_of_one_archive_connect_across_ids) {
    const ClusterId restored = provisional_cluster_id(7, LeaderEpoch(3));
    const ClusterId first = draw_cluster_id(restored, 2);
    const ClusterId second = draw_cluster_id(restored, 4);
    EXPECT_TRUE(may_connect(node_of(restored, true), node_of(first, true)));
    EXPECT_TRUE(may_connect(node_of(first, true), node_of(first, false)));
    EXPECT_TRUE(may_connect(node_of({}, false), node_of(first, false)));
    EXPECT_FALSE(may_connect(node_of(restored, true), node_of(first, false)));
    EXPECT_FALSE(may_connect(node_of(first, false), node_of(second, false)));
    EXPECT_FALSE(may_connect(node_of(restored, true), node_of(restored, false)));
    EXPECT_FALSE(may_connect(node_of(restored, true),
                             node_of(provisional_cluster_id(8, LeaderEpoch(3)), true)));
}

}  // namespace mortar::peer::cluster_id_test
