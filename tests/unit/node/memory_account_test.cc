#include "core/base/memory_account.h"

#include <gtest/gtest.h>

#include "core/fiber/quota.h"
#include "core/wire/frame.h"
#include "core/wire/outbox.h"

namespace mortar::memory_account_test {
namespace {

class NodeMemory : public ::testing::Test {
  protected:
    MemoryCharge traffic() const { return {account, MemoryUse::TRAFFIC}; }

    std::shared_ptr<MemoryAccount> account = std::make_shared<MemoryAccount>(1000);
    MemoryCharge state{account, MemoryUse::KAFKA_GROUPS};
};

TEST_F(NodeMemory, claims_get_what_the_state_leaves) {
    state.set(700);
    const auto quota = std::make_shared<Quota>(800, traffic());
    auto first = std::make_unique<Quota::Claim>(quota, 200);
    const Quota::Claim second(quota, 100);
    const Quota::Claim third(quota, 150);
    EXPECT_TRUE(second.is_granted());
    EXPECT_FALSE(third.is_granted());
    EXPECT_EQ(account->used_bytes(), 1000U);
    first.reset();
    EXPECT_TRUE(third.is_granted());
    EXPECT_EQ(account->used_bytes(MemoryUse::TRAFFIC), 250U);
}

TEST_F(NodeMemory, a_claim_that_met_a_full_account_holds_up_no_other_once_there_is_room) {
    const auto quota = std::make_shared<Quota>(800, traffic());
    const Quota::Claim stuck(quota, 200);
    const Quota::Claim also_stuck(quota, 100);
    state.set(700);
    const Quota::Claim early(quota, 100);
    ASSERT_FALSE(early.is_granted());
    state.set(0);
    const Quota::Claim late(quota, 100);
    EXPECT_TRUE(early.is_granted());
    EXPECT_TRUE(late.is_granted());
    EXPECT_EQ(account->used_bytes(MemoryUse::TRAFFIC), 500U);
}

TEST_F(NodeMemory, one_stuck_holder_stalls_nobody_when_it_is_full) {
    state.set(1000);
    const auto quota = std::make_shared<Quota>(800, traffic());
    const Quota::Claim stuck(quota, 300);
    EXPECT_TRUE(Quota::Claim(quota, 300).is_granted());
}

TEST_F(NodeMemory, a_claim_that_is_alone_never_waits_and_is_charged_in_full) {
    state.set(1000);
    const Quota::Claim claim(std::make_shared<Quota>(100, traffic()), 300);
    EXPECT_TRUE(claim.is_granted());
    EXPECT_EQ(account->used_bytes(MemoryUse::TRAFFIC), 300U);
}

TEST_F(NodeMemory, frames_and_responses_share_it_above_their_floors) {
    state.set(600);
    wire::FrameBudget frames(400, traffic());
    OutboxBudget responses(400, traffic());
    ASSERT_TRUE(frames.try_charge(250));
    responses.charge(149);
    EXPECT_FALSE(responses.is_full());
    EXPECT_FALSE(frames.try_charge(2));
    ASSERT_TRUE(frames.try_charge(1));
    EXPECT_TRUE(responses.is_full());
    state.set(1000);
    responses.release(50);
    EXPECT_FALSE(responses.is_full());
}

}  // namespace
}  // namespace mortar::memory_account_test
