#include "core/kafka/transactions/id_families.h"

#include <gtest/gtest.h>

namespace mortar::kafka::id_families_test {
namespace {

TEST(IdFamilies, patterns_replace_counters_and_random_parts_but_keep_names) {
    EXPECT_EQ(id_pattern("orders-63-120960"), "orders-#-#");
    EXPECT_EQ(id_pattern("job2-0-7"), "job2-#-#");
    EXPECT_EQ(id_pattern("app-0f8fad5b-d9cb-469f-abcd-70867728950e-1"), "app-#-#-#-#-#-#");
    EXPECT_EQ(id_pattern("tx120960"), "tx#");
    EXPECT_EQ(id_pattern("db--a_"), "db--a_");
    EXPECT_EQ(id_pattern(""), "");
}

TEST(IdFamilies, tokens_have_families_of_their_own) {
    IdFamilies families;
    for (const char* id : {"job-1", "job-2", "job-3", "other"})
        families.add(IdFamilies::family_of(id, 1));
    const IdFamilies::Family second = IdFamilies::family_of("job-4", 2);
    families.add(second);
    EXPECT_EQ(families.largest(std::nullopt), IdFamilies::family_of("job-9", 1));
    EXPECT_EQ(families.count_of(IdFamilies::family_of("job-9", 1)), 3U);
    EXPECT_EQ(families.largest(2), second);
    families.remove(second);
    EXPECT_FALSE(families.largest(2));
}

}  // namespace
}  // namespace mortar::kafka::id_families_test
