// GroupPartition and the ledger on a simulated disk: promises against crashes and failures.
#include "core/deliver/group_partition.h"

#include <gtest/gtest.h>

#include <map>
#include <set>
#include <utility>

#include "tests/unit/deliver/answer.h"
#include "tests/unit/deliver/ledger_bench.h"

namespace mortar::group_partition_test {
namespace {
using testing::LedgerBench;
using testing::deliver_fakes::Answer;
using Standing = DeliveryBook::Standing;

// covers DUP-03
TEST(Contract, D1_ack_is_answered_once_it_is_durable) {
    LedgerBench bench;
    for (std::uint64_t s = 1; s <= 3; ++s)
        bench.deliver(s);
    Answer ack;
    bench.partition().ack(Sequence(2), ack.open(wire::Op::ACK));
    EXPECT_TRUE(ack.is_pending());
    EXPECT_EQ(bench.owner().freed_count, 1u) << "credit comes back when the ACK is accepted";
    Answer again;
    bench.partition().ack(Sequence(2), again.open(wire::Op::ACK));
    EXPECT_TRUE(again.is_pending()) << "'already settled' must not be said before it is durable";
    while (ack.is_pending()) {
        EXPECT_TRUE(again.is_pending());
        bench.run_for(microseconds(20));
    }
    EXPECT_TRUE(ack.is_ok());
    EXPECT_TRUE(again.is(ErrorCode::UNKNOWN_DELIVERY));
    const std::vector<LedgerEvent> events = bench.synced_events();
    ASSERT_EQ(events.size(), 2u) << "the DELIVERs before it went along";
    EXPECT_EQ(events[0].type, LedgerEventType::DELIVER);
    EXPECT_EQ(events[0].count, 3u);
    EXPECT_EQ(events[1].type, LedgerEventType::ACK);
    EXPECT_EQ(events[1].first, Sequence(2));
    Answer third;
    bench.partition().ack(Sequence(2), third.open(wire::Op::ACK));
    EXPECT_TRUE(third.is(ErrorCode::UNKNOWN_DELIVERY));
    Answer never;
    bench.partition().ack(Sequence(4), never.open(wire::Op::ACK));
    EXPECT_TRUE(never.is(ErrorCode::UNKNOWN_DELIVERY));
}

// covers TIM-01, DUP-01, DUR-05
TEST(Contract, D4_failures_and_acks_survive_kill) {
    LedgerBench bench;
    const DeliveryId first = bench.deliver(1);
    bench.deliver(2);
    bench.deliver(3);
    Answer nack;
    bench.partition().nack(Sequence(1), first, wire::NackReason::RETRY, nack.open(wire::Op::NACK));
    Answer ack;
    bench.partition().ack(Sequence(2), ack.open(wire::Op::ACK));
    bench.run_for(milliseconds(20));
    EXPECT_TRUE(nack.is_ok());
    EXPECT_TRUE(ack.is_ok());
    bench.kill();
    ASSERT_TRUE(bench.restart());
    EXPECT_EQ(bench.at(1), Standing::WAITING);
    EXPECT_EQ(bench.at(2), Standing::SETTLED);
    EXPECT_EQ(bench.at(3), Standing::READY);
    EXPECT_EQ(bench.book().next_first(), Sequence(4));
    EXPECT_EQ(bench.book().failures(Sequence(1)), 1);
    bench.run_for(seconds(2));
    EXPECT_EQ(bench.at(1), Standing::READY);
    bench.deliver(1);
    bench.book().check();
}

TEST(GroupPartition, a_nack_of_an_ended_delivery_changes_nothing) {
    LedgerBench bench;
    const DeliveryId id = bench.deliver(1);
    Answer wrong;
    bench.partition().nack(Sequence(1), DeliveryId(77), wire::NackReason::RETRY,
                           wrong.open(wire::Op::NACK));
    EXPECT_TRUE(wrong.is(ErrorCode::UNKNOWN_DELIVERY));
    EXPECT_EQ(bench.at(1), Standing::LEASED);
    Answer progress;
    bench.partition().progress(Sequence(1), id, progress.open(wire::Op::ACK));
    EXPECT_TRUE(progress.is_ok());
    Answer requeue;
    bench.partition().nack(Sequence(1), id, wire::NackReason::REQUEUE,
                           requeue.open(wire::Op::NACK));
    bench.run_for(milliseconds(20));
    EXPECT_TRUE(requeue.is_ok());
    EXPECT_EQ(bench.at(1), Standing::READY);
    Answer twice;
    bench.partition().nack(Sequence(1), id, wire::NackReason::REJECT, twice.open(wire::Op::NACK));
    EXPECT_TRUE(twice.is(ErrorCode::UNKNOWN_DELIVERY));
    EXPECT_TRUE(bench.dying.empty());
}

// The one who writes the letter hears of it once no later leader can take it for undecided; and of what was left, at the start.
TEST(GroupPartition, tells_of_a_dying_message_once_its_last_failure_is_committed) {
    LedgerBench bench;
    const DeliveryId id = bench.deliver(1);
    Answer reject;
    bench.partition().nack(Sequence(1), id, wire::NackReason::REJECT, reject.open(wire::Op::NACK));
    while (reject.is_pending()) {
        EXPECT_TRUE(bench.dying.empty());
        bench.run_for(microseconds(20));
    }
    EXPECT_TRUE(reject.is_ok());
    const std::vector<LedgerKey> expected{{LedgerBench::GROUP, PartitionIndex(0)}};
    EXPECT_EQ(bench.dying, expected);
    EXPECT_EQ(bench.book().next_dying(), Sequence(1));
    bench.kill();
    ASSERT_TRUE(bench.restart());
    EXPECT_EQ(bench.dying, expected);
    EXPECT_EQ(bench.book().failures(Sequence(1)), 0) << "rejected, not failed";
}

TEST(GroupPartition, leases_run_out_by_themselves) {
    LedgerBench bench;
    bench.deliver(1);
    bench.deliver(2);
    bench.run_for(seconds(31));
    EXPECT_EQ(bench.at(2), Standing::READY);
    EXPECT_EQ(bench.owner().freed_count, 2u);
    EXPECT_EQ(bench.book().in_flight_count(), 0u);
    bench.run_for(seconds(2));
    EXPECT_EQ(bench.at(1), Standing::READY);
    EXPECT_GE(bench.owner().ready_count, 2u);
}

TEST(GroupPartition, a_failing_disk_ends_the_term_and_leaves_the_outcome_open) {
    LedgerBench bench;
    bench.deliver(1);
    Answer before;
    bench.partition().ack(Sequence(1), before.open(wire::Op::ACK));
    bench.run_for(milliseconds(20));
    ASSERT_TRUE(before.is_ok());
    bench.deliver(2);
    bench.disk().faults().fails = [](const sim::DiskOperation& operation) {
        return operation.op == sim::DiskOp::SYNC_DATA && operation.path.starts_with("topics/");
    };
    Answer during;
    bench.partition().ack(Sequence(2), during.open(wire::Op::ACK));
    bench.run_for(milliseconds(20));
    EXPECT_TRUE(during.is_pending()) << "nobody knows yet";
    ASSERT_TRUE(bench.failure.has_value());
    EXPECT_EQ(bench.failure->code, ErrorCode::LOG_CLOSED);
    bench.end_term();
    EXPECT_TRUE(during.is(ErrorCode::LEASE_EXPIRED));

    bench.disk().faults().fails = nullptr;
    bench.run_for(REOPEN_BACKOFF_MAX);
    ASSERT_TRUE(bench.begin());
    ASSERT_FALSE(bench.read_error.has_value()) << bench.read_error->to_string();
    EXPECT_EQ(bench.at(1), Standing::SETTLED);
    if (bench.at(2) != Standing::SETTLED) {
        if (bench.at(2) != Standing::READY) {
            EXPECT_EQ(bench.at(2), Standing::UNTOUCHED);
        }
        bench.deliver(2);
        Answer after;
        bench.partition().ack(Sequence(2), after.open(wire::Op::ACK));
        bench.run_for(milliseconds(20));
        EXPECT_TRUE(after.is_ok());
    }
    EXPECT_EQ(bench.at(2), Standing::SETTLED);
}

TEST(Contract, R2_ack_and_nack_are_answered_within_two_seconds_of_a_disk_that_stalls) {
    LedgerBench bench;
    for (std::uint64_t s = 1; s <= 3; ++s)
        bench.deliver(s);
    const DeliveryId fourth = bench.deliver(4);
    const DeliveryId fifth = bench.deliver(5);
    Answer before;
    bench.partition().ack(Sequence(1), before.open(wire::Op::ACK));
    bench.run_for(milliseconds(20));
    ASSERT_TRUE(before.is_ok());
    bench.disk().faults().stalled_until = bench.now() + seconds(20);
    Answer ack;
    Answer again;
    Answer nack;
    bench.partition().ack(Sequence(2), ack.open(wire::Op::ACK));
    bench.partition().ack(Sequence(2), again.open(wire::Op::ACK));
    bench.run_for(milliseconds(900));
    bench.partition().nack(Sequence(4), fourth, wire::NackReason::REQUEUE,
                           nack.open(wire::Op::NACK));
    bench.run_for(milliseconds(1'080));
    EXPECT_TRUE(ack.is_pending());
    EXPECT_EQ(bench.overdue_count, 0);
    bench.run_for(milliseconds(30));
    EXPECT_TRUE(ack.is(ErrorCode::READ_ONLY_DEGRADED));
    EXPECT_TRUE(again.is(ErrorCode::READ_ONLY_DEGRADED));
    EXPECT_EQ(bench.overdue_count, 1);
    EXPECT_TRUE(nack.is_pending()) << "each has its own two seconds";
    bench.run_for(milliseconds(900));
    EXPECT_TRUE(nack.is(ErrorCode::READ_ONLY_DEGRADED));
    EXPECT_EQ(bench.at(2), Standing::SETTLING) << "the event stays in the ledger";
    EXPECT_EQ(bench.at(4), Standing::FAILING);

    // Contract 8, level 0: read-only until something is committed again.
    Answer refused;
    Answer refused_nack;
    Answer settled;
    bench.partition().ack(Sequence(3), refused.open(wire::Op::ACK));
    bench.partition().nack(Sequence(5), fifth, wire::NackReason::RETRY,
                           refused_nack.open(wire::Op::NACK));
    bench.partition().ack(Sequence(1), settled.open(wire::Op::ACK));
    EXPECT_TRUE(refused.is(ErrorCode::QUORUM_LOST));
    EXPECT_TRUE(refused_nack.is(ErrorCode::QUORUM_LOST));
    EXPECT_TRUE(settled.is(ErrorCode::UNKNOWN_DELIVERY));
    EXPECT_EQ(bench.at(3), Standing::LEASED) << "not executed";
    EXPECT_EQ(bench.at(5), Standing::LEASED);

    bench.run_for(seconds(19));
    EXPECT_EQ(bench.at(2), Standing::SETTLED);
    EXPECT_EQ(bench.at(4), Standing::READY);
    bench.book().check();
    Answer after;
    bench.partition().ack(Sequence(3), after.open(wire::Op::ACK));
    bench.run_for(milliseconds(100));
    EXPECT_TRUE(after.is_ok());
}

TEST(Contract, E2_jumps_of_the_wall_clock_move_no_lease_and_no_backoff) {
    constexpr Duration YEAR = seconds(365 * 24 * 3600);
    LedgerBench bench;
    bench.deliver(1);
    const DeliveryId second = bench.deliver(2);
    Answer nack;
    bench.partition().nack(Sequence(2), second, wire::NackReason::RETRY, nack.open(wire::Op::NACK));
    bench.run_for(milliseconds(100));
    ASSERT_TRUE(nack.is_ok());
    bench.node().clock().set_wall_offset(YEAR);
    bench.run_for(milliseconds(700));
    EXPECT_EQ(bench.at(1), Standing::LEASED);
    EXPECT_EQ(bench.at(2), Standing::WAITING);
    bench.node().clock().set_wall_offset(nanoseconds(-YEAR.ns));
    bench.run_for(milliseconds(600));
    EXPECT_EQ(bench.at(2), Standing::READY) << "1 s and up to a quarter more";
    bench.run_for(seconds(28));
    EXPECT_EQ(bench.at(1), Standing::LEASED);
    bench.node().clock().set_wall_offset(YEAR);
    bench.run_for(seconds(1));
    EXPECT_NE(bench.at(1), Standing::LEASED);
}

TEST(GroupPartition, its_end_answers_who_waits) {
    LedgerBench bench;
    bench.deliver(1);
    bench.deliver(2);
    Answer ack;
    Answer again;
    bench.partition().ack(Sequence(1), ack.open(wire::Op::ACK));
    bench.partition().ack(Sequence(1), again.open(wire::Op::ACK));
    bench.partition().end(make_error(ErrorCode::UNKNOWN_MEMBER, "the group was deleted"));
    EXPECT_TRUE(ack.is(ErrorCode::UNKNOWN_MEMBER));
    EXPECT_TRUE(again.is(ErrorCode::UNKNOWN_MEMBER));
    bench.run_for(seconds(40));  // neither its commit nor a lease wakes it any more
    EXPECT_EQ(bench.owner().freed_count, 1u);
    EXPECT_FALSE(bench.ledger().is_awaited());
}

// What was answered holds through kills and power losses at any moment, while the ledger moves and while it is read.
TEST(GroupPartition, promises_hold_through_crashes_at_any_moment) {
    std::uint64_t acked_total = 0;
    std::uint64_t moves = 0;
    std::uint64_t killed_recoveries = 0;
    for (std::uint64_t seed = 1; seed <= 25; ++seed) {
        Rng rng(seed * 77);
        LedgerBench bench({seed, 4 * 1024});
        std::set<std::uint64_t> acked;
        std::map<std::uint64_t, std::uint16_t> failures;  // promised
        for (int life = 0; life < 8; ++life) {
            struct Open {
                std::uint64_t sequence;
                bool is_ack;
                std::uint16_t failures;
                std::unique_ptr<Answer> answer = std::make_unique<Answer>();
            };
            std::vector<Open> open;
            std::map<std::uint64_t, DeliveryId> leased;
            const std::uint64_t steps = 20 + rng.below(120);
            for (std::uint64_t step = 0; step < steps; ++step) {
                for (int i = 0; i < 3; ++i) {
                    const auto ready = bench.book().next_ready();
                    const std::uint64_t next =
                        ready && rng.one_in(2) ? ready->value : bench.book().next_first().value;
                    leased[next] = bench.deliver(next);
                }
                if (!leased.empty() && rng.below(10) < 8) {
                    auto it = leased.begin();
                    std::advance(it, static_cast<std::ptrdiff_t>(rng.below(leased.size())));
                    const Sequence sequence(it->first);
                    const std::uint16_t before = bench.book().failures(sequence);
                    // The fifth one would make a dead letter.
                    Open one{it->first, before == 4 || rng.below(4) != 0, 0};
                    if (one.is_ack) {
                        bench.partition().ack(sequence, one.answer->open(wire::Op::ACK));
                    } else {
                        one.failures = static_cast<std::uint16_t>(before + 1);
                        bench.partition().nack(sequence, it->second, wire::NackReason::REQUEUE,
                                               one.answer->open(wire::Op::NACK));
                    }
                    leased.erase(it);
                    open.push_back(std::move(one));
                }
                bench.run_for(microseconds(rng.between(0, 600)));
                for (Open& one : open) {
                    if (!one.answer->is_ok()) continue;
                    if (one.is_ack) acked.insert(one.sequence);
                    if (!one.is_ack)
                        failures[one.sequence] = std::max(failures[one.sequence], one.failures);
                }
            }
            moves = std::max(moves, bench.metadata().catalog().ledger().last - 1);
            // A start that does not get to its end, now and then.
            for (bool is_up = false; !is_up;) {
                if (bench.node().alive() && rng.one_in(3)) {
                    bench.kill();
                } else if (bench.node().alive()) {
                    bench.power_loss(rng.next());
                } else {
                    bench.kill();
                }
                if (rng.one_in(2)) {
                    bench.kill_after(bench.disk().operation_count() + 1 + rng.below(60));
                    is_up = bench.restart();
                    killed_recoveries += is_up ? 0u : 1u;
                    bench.disk().set_operation_hook(nullptr);
                } else {
                    is_up = bench.restart();
                }
            }
            ASSERT_FALSE(bench.read_error.has_value())
                << "seed " << seed << " life " << life << ": " << bench.read_error->to_string();
            bench.book().check();
            for (const std::uint64_t sequence : acked)
                ASSERT_EQ(bench.at(sequence), Standing::SETTLED) << seed;
            for (const auto& [sequence, count] : failures) {
                if (bench.at(sequence) == Standing::SETTLED) continue;
                ASSERT_GE(bench.book().failures(Sequence(sequence)), count)
                    << "seed " << seed << " sequence " << sequence;
            }
        }
        acked_total += acked.size();
    }
    EXPECT_GT(acked_total, 2000u);
    EXPECT_GT(moves, 5u);
    EXPECT_GT(killed_recoveries, 50u);
}

}  // namespace
}  // namespace mortar::group_partition_test
