#include "core/client/holdings.h"

#include <gtest/gtest.h>

namespace mortar::holdings_test {
namespace {
using client::Delivery;
using client::Holdings;
using Stage = client::Delivery::Stage;

constexpr PartitionIndex FIRST{0};
constexpr PartitionIndex SECOND{1};
constexpr OwnershipEpoch EPOCH{7};
constexpr Duration LEASE = seconds(30);

Delivery delivery(PartitionIndex partition, std::uint64_t sequence, MonoTime at = {}) {
    Delivery made;
    made.partition = partition;
    made.sequence = Sequence(sequence);
    made.ownership_epoch = EPOCH;
    made.bytes = 10;
    made.leased_at = at;
    return made;
}

TEST(Holdings, a_partition_is_busy_while_somebody_has_a_message_of_it) {
    Holdings held;
    held.assign(FIRST, EPOCH);
    Delivery* message = held.add(DeliveryId(1), delivery(FIRST, 1));
    EXPECT_FALSE(held.is_busy(FIRST));
    held.set_stage(*message, Stage::IN_HAND);
    EXPECT_TRUE(held.is_busy(FIRST));
    held.set_stage(*message, Stage::SETTLING);
    EXPECT_TRUE(held.is_busy(FIRST));
    held.erase(DeliveryId(1));
    EXPECT_FALSE(held.is_busy(FIRST));
    EXPECT_EQ(held.bytes(), 0u);
}

TEST(Holdings, a_released_partition_keeps_only_what_waits_for_an_answer) {
    Holdings held;
    held.assign(FIRST, EPOCH);
    held.assign(SECOND, EPOCH);
    for (std::uint64_t i = 1; i <= 4; ++i)
        held.add(DeliveryId(i), delivery(i == 4 ? SECOND : FIRST, i));
    held.set_stage(*held.find(DeliveryId(1)), Stage::SETTLING);
    held.set_stage(*held.find(DeliveryId(2)), Stage::IN_HAND);
    held.drop_queued(FIRST);
    EXPECT_EQ(held.count(), 4u) << "the broker counts what is dropped until it is given back";
    held.release(FIRST);
    EXPECT_EQ(held.count(), 2u);
    EXPECT_NE(held.find(DeliveryId(1)), nullptr);
    EXPECT_NE(held.find(DeliveryId(4)), nullptr);
    EXPECT_EQ(held.bytes(), 20u);
    EXPECT_EQ(held.partitions(), std::vector<PartitionIndex>{SECOND});
}

TEST(Holdings, what_is_left_of_an_earlier_ownership_holds_nothing_up) {
    Holdings held;
    held.assign(FIRST, EPOCH);
    held.set_stage(*held.add(DeliveryId(1), delivery(FIRST, 1)), Stage::SETTLING);
    held.release(FIRST);
    held.assign(FIRST, EPOCH.next());
    EXPECT_FALSE(held.is_busy(FIRST));
    held.erase(DeliveryId(1));
    EXPECT_FALSE(held.is_busy(FIRST));
}

// covers TIM-09
TEST(Contract, D3_the_lease_of_the_lowest_message_is_renewed_though_it_is_queued) {
    Holdings held;
    held.assign(FIRST, EPOCH);
    held.assign(SECOND, EPOCH);
    for (std::uint64_t i = 1; i <= 3; ++i) {
        held.add(DeliveryId(i), delivery(FIRST, i));
        held.add(DeliveryId(10 + i), delivery(SECOND, i));
    }
    held.set_stage(*held.find(DeliveryId(12)), Stage::IN_HAND);
    EXPECT_TRUE(held.leases_to_renew(MonoTime{seconds(9).ns}, LEASE).empty());
    EXPECT_EQ(held.leases_to_renew(MonoTime{seconds(10).ns}, LEASE),
              (std::vector<DeliveryId>{DeliveryId(1), DeliveryId(11), DeliveryId(12)}));
    held.set_stage(*held.find(DeliveryId(1)), Stage::SETTLING);
    EXPECT_EQ(held.leases_to_renew(MonoTime{seconds(10).ns}, LEASE),
              (std::vector<DeliveryId>{DeliveryId(2), DeliveryId(11), DeliveryId(12)}));
    EXPECT_TRUE(held.leases_to_renew(MonoTime{LEASE.ns}, LEASE).empty())
        << "over is over: the broker sends them again";
}

}  // namespace
}  // namespace mortar::holdings_test
