#include "core/fiber/quota.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace mortar::quota_test {
namespace {

TEST(Quota, grants_claims_in_order_of_arrival) {
    const auto quota = std::make_shared<Quota>(10);
    std::string order;
    std::optional<Quota::Claim> holder(std::in_place, quota, 8);
    const Quota::Claim large(quota, 9, [&order] { order += 'L'; });
    const Quota::Claim small(quota, 1, [&order] { order += 's'; });
    EXPECT_FALSE(small.is_granted()) << "it fits, but must not starve the large one";
    holder.reset();
    EXPECT_EQ(order, "Ls");
    EXPECT_EQ(quota->used(), 10u);
}

TEST(Quota, passes_over_claims_that_gave_way_or_ended) {
    const auto quota = std::make_shared<Quota>(10);
    std::optional<Quota::Claim> holder(std::in_place, quota, 6);
    Quota::Claim patient(quota, 6);
    std::optional<Quota::Claim> abandoned(std::in_place, quota, 6);
    const Quota::Claim last(quota, 4);
    patient.give_way();
    EXPECT_FALSE(last.is_granted());
    abandoned.reset();
    EXPECT_TRUE(last.is_granted());
    EXPECT_FALSE(patient.is_granted());
    holder.reset();
    EXPECT_TRUE(patient.is_granted());
}

TEST(Quota, grants_a_claim_above_its_total_when_nobody_else_has_any) {
    const auto quota = std::make_shared<Quota>(10);
    EXPECT_TRUE(Quota::Claim(quota, 11).covers(11));
    EXPECT_EQ(quota->used(), 0u);
    EXPECT_TRUE(Quota::Claim(nullptr, 11).is_granted());
}

}  // namespace
}  // namespace mortar::quota_test
