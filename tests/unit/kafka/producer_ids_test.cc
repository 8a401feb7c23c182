#include "core/kafka/transactions/producer_ids.h"

#include <gtest/gtest.h>

#include <set>

namespace mortar::kafka {
namespace {

constexpr std::uint64_t SOME_UNIX_MS = 1'800'000'000'000;

TEST(ProducerIds, of_five_nodes_differ_although_their_counters_are_equal) {
    std::set<std::int64_t> ids;
    for (std::uint64_t node = 0; node < 5; ++node) {
        for (std::uint64_t ms = 0; ms < 4; ++ms)
            ids.insert(ProducerIds(node, 7).next(SOME_UNIX_MS + ms));
    }
    EXPECT_EQ(ids.size(), 20u);
}

TEST(ProducerIds, have_the_time_and_the_node_where_earlier_releases_have_them) {
    for (std::uint64_t node = 0; node < 3; ++node) {
        const std::int64_t id = ProducerIds(node, UINT64_MAX - 1).next(SOME_UNIX_MS);
        EXPECT_EQ(static_cast<std::uint64_t>(id) >> 19, SOME_UNIX_MS << 2 | node);
    }
}

}  // namespace
}  // namespace mortar::kafka
