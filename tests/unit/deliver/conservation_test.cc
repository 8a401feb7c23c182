#include "core/deliver/conservation.h"

#include <gtest/gtest.h>

#include "tests/unit/deliver/team.h"

namespace mortar::conservation_test {
namespace {

using testing::DeliveryBench;
using testing::Letter;
using testing::Member;
using testing::Team;

GroupTotals balanced() {
    GroupTotals totals;
    totals.committed = 100;
    totals.acknowledged = 50;
    totals.dead = 3;
    totals.parked = 2;
    totals.not_yet_settled = 45;
    totals.dropped = 4;
    totals.dlq = 3;
    return totals;
}

TEST(GroupTotals, names_what_does_not_add_up) {
    EXPECT_EQ(find_imbalance(balanced(), false), std::nullopt);
    EXPECT_NE(find_imbalance(balanced(), true), std::nullopt) << "a letter is missing";
    for (std::uint64_t GroupTotals::*member :
         {&GroupTotals::committed, &GroupTotals::acknowledged, &GroupTotals::dead,
          &GroupTotals::parked, &GroupTotals::not_yet_settled}) {
        GroupTotals totals = balanced();
        ++(totals.*member);
        EXPECT_NE(find_imbalance(totals, false), std::nullopt);
    }
    GroupTotals totals = balanced();
    totals.dlq = 5;
    EXPECT_NE(find_imbalance(totals, false), std::nullopt) << "more letters than deaths";
}

TEST(GroupTotals, holds_from_the_first_message_to_the_last) {
    Rng rng(1);
    const Sequence start_after(10);
    const Sequence commit_seq(16);
    DeliveryBook book =
        DeliveryBook::restore({1, seconds(30)}, Cursor(start_after), MonoTime{}, rng);
    const auto totals = [&] {
        GroupTotals sum;
        sum.add(book, start_after, commit_seq);
        return sum;
    };
    EXPECT_EQ(totals().not_yet_settled, 6u);
    for (std::uint64_t s = 11; s <= 14; ++s) {
        book.deliver(Sequence(s), DeliveryId(s), 1, MonoTime{});
        EXPECT_EQ(find_imbalance(totals(), true), std::nullopt);
    }
    book.settle(Sequence(12));
    book.settle_flushed(Sequence(12));
    book.fail(Sequence(11), true, MonoTime{}, rng);
    book.fail_flushed(Sequence(11), MonoTime{});
    EXPECT_EQ(find_imbalance(totals(), true), std::nullopt);
    book.bury_begin(Sequence(11), Sequence(1));
    EXPECT_EQ(find_imbalance(totals(), false), std::nullopt);
    EXPECT_EQ(totals().dropped, 1u);
    EXPECT_EQ(totals().dlq, 0u);
    book.bury(Sequence(11));
    book.bury_flushed(Sequence(11));
    EXPECT_EQ(find_imbalance(totals(), true), std::nullopt);
    EXPECT_EQ(totals().dlq, 1u);
    EXPECT_EQ(totals().not_yet_settled, 4u);
}

// What a group has been sent: contract 5, conservation.
void expect_balance(DeliveryBench& bench, std::uint64_t published_count, std::size_t letter_count) {
    const Delivery::PartitionState state = bench.state();
    GroupTotals totals;
    totals.committed = state.last_seq.value().value;
    totals.acknowledged = state.acknowledged;
    totals.dead = state.dead;
    totals.parked = state.parked;
    totals.not_yet_settled = state.unsettled + totals.committed + 1 - state.next_first.value;
    totals.dropped = totals.dead;
    totals.dlq = letter_count;
    EXPECT_EQ(totals.committed, published_count);
    const std::optional<std::string> imbalance = find_imbalance(totals, true);
    EXPECT_FALSE(imbalance.has_value()) << *imbalance;
}

// Gets the three messages and rejects what is left of the first and the last, as far as the node lives.
void reject_two(DeliveryBench& bench) {
    Team team(bench);
    Member& member = team.add();
    member.acks = false;
    std::size_t seen_count = 0;
    for (int i = 0; i < 100 && bench.node().alive(); ++i) {
        team.run_for(milliseconds(1));
        for (; bench.node().alive() && seen_count < member.got.size(); ++seen_count) {
            const wire::Msg msg = member.got[seen_count];
            if (msg.sequence != Sequence(2)) member.nack(msg, wire::NackReason::REJECT);
        }
    }
}
// covers DLQ-03
TEST(Contract, L1_a_crash_at_any_step_leaves_exactly_one_letter) {
    std::uint64_t first_operation = 0;
    std::uint64_t last_operation = 0;
    {
        DeliveryBench bench;
        bench.publish_many(3);
        first_operation = bench.disk().operation_count() + 1;
        reject_two(bench);
        last_operation = bench.disk().operation_count();
        expect_balance(bench, 3, bench.letters().size());
        EXPECT_EQ(bench.state().dead, 2u);
    }
    ASSERT_GT(last_operation, first_operation + 10);
    int with_intent_count = 0;
    for (std::uint64_t at = first_operation; at <= last_operation; ++at) {
        SCOPED_TRACE(at);
        DeliveryBench bench;
        bench.publish_many(3);
        bench.kill_after(at);
        reject_two(bench);
        bench.disk().set_operation_hook(nullptr);
        ASSERT_FALSE(bench.node().alive());
        const std::size_t letters_before = bench.stored_letter_count();
        bench.restart();
        with_intent_count += letters_before > 0 ? 1 : 0;
        bench.run_for(seconds(3));
        reject_two(bench);
        const std::vector<Letter> letters = bench.letters();
        ASSERT_EQ(letters.size(), 2u);
        EXPECT_NE(letters[0].hops[0].sequence, letters[1].hops[0].sequence);
        EXPECT_EQ(bench.state().dead, 2u);
        expect_balance(bench, 3, letters.size());
    }
    EXPECT_GT(with_intent_count, 2);
}

// Contract 5: whatever happens to messages, the numbers of a group add up once nothing is under way.
TEST(Delivery, conserves_messages_through_crashes) {
    for (std::uint64_t seed = 1; seed <= 15; ++seed) {
        SCOPED_TRACE(seed);
        Rng rng(seed);
        DeliveryBench bench(1, seed);
        std::uint64_t published_count = 0;
        for (int life = 0; life < 5; ++life) {
            const auto count = static_cast<int>(5 + rng.below(20));
            bench.publish_many(count);
            published_count += static_cast<std::uint64_t>(count);
            {
                Team team(bench);
                Member& member = team.add();
                member.acks = false;
                std::size_t seen_count = 0;
                for (std::uint64_t steps = 50 + rng.below(3000); steps > 0; --steps) {
                    team.run_for(milliseconds(1));
                    for (; seen_count < member.got.size(); ++seen_count) {
                        const wire::Msg msg = member.got[seen_count];
                        const std::uint64_t what = rng.below(10);
                        if (what < 4) member.ack(msg);
                        if (what == 4) member.nack(msg, wire::NackReason::REJECT);
                        if (what > 5) member.nack(msg, wire::NackReason::REQUEUE);
                    }
                }
            }
            if (rng.one_in(2)) {
                bench.kill();
            } else {
                bench.power_loss(rng.next());
            }
            bench.run_for(seconds(1));
            expect_balance(bench, published_count, bench.letters().size());
        }
        EXPECT_GT(bench.state().dead, 0u);
        EXPECT_GT(bench.state().acknowledged, 0u);
    }
}

}  // namespace
}  // namespace mortar::conservation_test
