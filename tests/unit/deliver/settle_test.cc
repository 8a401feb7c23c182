// ACK, NACK, PROGRESS and CREDIT.
#include <gtest/gtest.h>

#include "tests/unit/deliver/team.h"

namespace mortar::settle_test {
namespace {

using testing::DeliveryBench;
using testing::Member;
using testing::range;
using testing::Reader;
using testing::Team;

TEST(Contract, G4_ack_of_another_ownership_epoch_is_fenced) {
    DeliveryBench bench;
    bench.publish_many(1);
    Reader client(bench, "g");
    const auto messages = client.pull();
    ASSERT_EQ(messages.size(), 1u);
    wire::Ack ack = client.ack_of(messages[0].msg);
    ack.ownership_epoch = OwnershipEpoch(ack.ownership_epoch.value + 1);
    client.link.ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_GENERATION);
    ack.ownership_epoch = OwnershipEpoch(ack.ownership_epoch.value - 2);
    client.link.ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_OWNER);
    ack = client.ack_of(messages[0].msg);
    ack.partition = PartitionIndex(1);
    client.link.ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_PARTITION);
    ack = client.ack_of(messages[0].msg);
    ack.topic_id = TopicId(3);
    client.link.ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_TOPIC);
    EXPECT_TRUE(client.ack(messages[0]));
}

TEST(Contract, C4_credit_bounds_what_is_in_flight) {
    DeliveryBench bench;
    bench.publish_many(10);
    Reader client(bench, "g", wire::StartPolicy::EARLIEST, 3, 1000);
    const auto messages = client.pull();
    EXPECT_EQ(messages.size(), 3u);
    client.pull();
    EXPECT_EQ(client.last_error(), ErrorCode::NO_CREDIT);
    EXPECT_TRUE(client.ack(messages[1]));
    EXPECT_EQ(sequences(client.pull()), range(4, 4));
    wire::Credit credit;
    credit.subscription_id = client.me.subscription_id;
    credit.membership_epoch = client.me.membership_epoch;
    credit.mode = wire::CreditMode::ADD;
    credit.credit_count = 2;
    credit.credit_bytes = 0;
    client.link.credit(credit);
    EXPECT_TRUE(client.answered_ok());
    const auto result = *wire::decode_credit_result(wire::decode_ok(client.last->payload)->result);
    EXPECT_EQ(result.granted_count, 5);
    EXPECT_EQ(result.outstanding_count, 3);
    EXPECT_EQ(sequences(client.pull()), range(5, 6));
    credit.mode = wire::CreditMode::SET;
    credit.credit_count = 0;
    client.link.credit(credit);
    EXPECT_TRUE(client.answered_ok());
    client.pull();
    EXPECT_EQ(client.last_error(), ErrorCode::NO_CREDIT);
    credit.membership_epoch = credit.membership_epoch.next();
    client.link.credit(credit);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_GENERATION);
    credit.membership_epoch = client.me.membership_epoch;
    credit.ownership_epoch = OwnershipEpoch(77);
    client.link.credit(credit);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_GENERATION);
}

TEST(Contract, D2_nack_reasons) {
    DeliveryBench bench;
    bench.publish_many(3);
    Reader client(bench, "g");
    const auto messages = client.pull();
    ASSERT_EQ(messages.size(), 3u);
    EXPECT_TRUE(client.nack(messages[0], wire::NackReason::RETRY));
    EXPECT_TRUE(client.nack(messages[1], wire::NackReason::REQUEUE));
    EXPECT_TRUE(client.nack(messages[2], wire::NackReason::REJECT));
    const auto again = client.pull();
    ASSERT_EQ(sequences(again), range(2, 2));
    EXPECT_EQ(again[0].msg.attempt, 2);
    EXPECT_NE(again[0].msg.delivery_id, messages[1].msg.delivery_id);
    bench.run_for(seconds(2));
    EXPECT_EQ(sequences(client.pull()), range(1, 1));
}

TEST(Contract, D1_progress_renews_and_an_ack_after_the_lease_still_settles) {
    DeliveryBench bench;
    bench.options.delivery_lease = seconds(3);
    bench.kill();
    bench.publish_many(2);
    Reader client(bench, "g");
    const auto messages = client.pull();
    ASSERT_EQ(messages.size(), 2u);
    for (int i = 0; i < 3; ++i) {
        bench.run_for(seconds(2));
        client.link.ack(client.ack_of(messages[1].msg, wire::ACK_FLAG_PROGRESS));
        EXPECT_TRUE(client.answered_ok());
    }
    auto state = bench.delivery().group_state(client.notices[0].group_id);
    EXPECT_EQ(state[0].in_flight, 1u) << "the first one's lease is over";
    client.link.ack(client.ack_of(messages[0].msg, wire::ACK_FLAG_PROGRESS));
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_DELIVERY);
    EXPECT_TRUE(client.ack(messages[0]));
    state = bench.delivery().group_state(client.notices[0].group_id);
    EXPECT_EQ(state[0].ack_floor, Sequence(1));
}

// Whatever ended deliveries, and whoever had them before. covers CRD-01
TEST(Contract, C4_credit_in_use_is_what_is_in_flight) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
        SCOPED_TRACE(seed);
        constexpr std::uint16_t PARTITIONS = 4;
        DeliveryBench bench(PARTITIONS, seed);
        bench.options.delivery_lease = milliseconds(700);
        bench.options.credit_initial_count = 12;
        bench.kill();
        Rng rng(seed);
        Team team(bench);
        std::size_t in_use_count = 0;
        for (int step = 0; step < 150; ++step) {
            if (team.all.size() < 3 && rng.one_in(5)) team.add().acks = false;
            if (!team.all.empty() && rng.one_in(25)) team.close(rng.below(team.all.size()));
            bench.publish("m", static_cast<std::uint16_t>(rng.below(PARTITIONS)));
            team.run_for(milliseconds(static_cast<std::int64_t>(rng.below(120))));
            for (const auto& member : team.all) {
                member->pulls = !rng.one_in(4);
                // Old ones too: settled already, or delivered again since.
                for (int i = 0; i < 3 && !member->got.empty(); ++i) {
                    const wire::Msg msg = member->got[rng.below(member->got.size())];
                    if (rng.one_in(3)) {
                        member->nack(msg, rng.one_in(2) ? wire::NackReason::REQUEUE
                                                        : wire::NackReason::RETRY);
                    } else {
                        member->ack(msg);
                    }
                }
                if (!member->me) continue;
                std::uint64_t in_flight = 0;
                for (const auto& [partition, held] : member->owned)
                    in_flight += bench.state(partition.value).in_flight;
                const std::size_t answer_count = member->credits.size();
                member->ask_credit();
                team.run_for(milliseconds(40));
                ASSERT_EQ(member->credits.size(), answer_count + 1);
                ASSERT_EQ(member->credits.back().outstanding_count, in_flight);
                in_use_count += in_flight;
            }
        }
        EXPECT_GT(in_use_count, 100u);
    }
}

// Its share waits at the broker, not on the way to it. covers REB-14
TEST(Contract, C4_a_member_without_credit_holds_up_nobody_else) {
    DeliveryBench bench(2);
    bench.options.credit_initial_count = 3;
    bench.kill();
    Team team(bench);
    Member& full = team.add();
    full.acks = false;
    const Member& open = team.add();
    team.run_for(milliseconds(100));
    team.expect_settled();
    const std::uint16_t its_partition = full.owned.begin()->first.value;
    for (std::uint16_t partition = 0; partition < 2; ++partition)
        bench.publish_many(20, partition);
    team.run_for(milliseconds(300));
    EXPECT_EQ(full.got.size(), 3u);
    EXPECT_EQ(open.got.size(), 20u);
    EXPECT_EQ(bench.state(its_partition).next_first, Sequence(4));
    full.leave();
    team.run_for(milliseconds(300));
    EXPECT_EQ(open.got.size(), 40u);
}

}  // namespace
}  // namespace mortar::settle_test
