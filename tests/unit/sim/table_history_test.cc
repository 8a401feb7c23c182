#include "sim/workload/table_history.h"

#include <gtest/gtest.h>

namespace mortar::sim::table_history_test {
namespace {

TEST(TableHistory, accepts_only_scans_that_fold_to_its_table) {
    const TableWrites writes = {{1, {"", "no key"}}, {2, {"a", "old"}}, {3, {"b", "deleted"}},
                                {4, {"a", ""}},      {5, {"b"}},        {6, {"", "no key"}}};
    TableHistory history;
    for (const auto& [sequence, write] : writes)
        history.add(sequence, write);
    const auto only = [&writes](std::initializer_list<std::uint64_t> sequences) {
        TableWrites scanned;
        for (const std::uint64_t sequence : sequences)
            scanned[sequence] = writes.at(sequence);
        return scanned;
    };
    EXPECT_TRUE(history.live(1) == only({1, 4, 6}));
    EXPECT_EQ(history.find_fault(writes, 1, false), "");
    EXPECT_EQ(history.find_fault(only({3, 6}), 6, false), "");
    EXPECT_EQ(history.find_fault(only({1, 3, 4, 6}), 1, true), "");
    EXPECT_EQ(history.find_fault(only({1, 3, 4, 6}), 1, false),
              "key 'b' keeps the value of sequence 3, which 5 has deleted");
    EXPECT_EQ(history.find_fault(only({1, 2, 6}), 1, true),
              "key 'a' lacks its last value, at sequence 4");
    EXPECT_EQ(history.find_fault({{4, {"a"}}}, 1, true),
              "sequence 4 differs from what was written");
}

}  // namespace
}  // namespace mortar::sim::table_history_test
