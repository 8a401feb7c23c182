// Partitions among the members of a group.
#include <gtest/gtest.h>

#include "tests/unit/deliver/team.h"

namespace mortar::rebalance_test {
namespace {

using testing::Client;
using testing::DeliveryBench;
using testing::Member;
using testing::Team;

TEST(Contract, G3_control_ack_is_due_within_ten_seconds) {
    DeliveryBench bench;
    Client client(bench, "g");
    bench.run_for(seconds(6));
    client.link.heartbeat(client.heartbeat_of());
    EXPECT_TRUE(client.answered_ok());
    bench.run_for(seconds(5));
    client.link.heartbeat(client.heartbeat_of());
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_MEMBER);
}

TEST(Contract, G5_unknown_notice_is_0020_and_error_expels) {
    DeliveryBench bench(2);
    Client client(bench, "g");
    ASSERT_EQ(client.notices.size(), 2u);
    wire::ControlAck ack = Client::control_ack(client.notices[0]);
    ack.notice_id = NoticeId(999);
    client.link.control_ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_GENERATION);
    ack = Client::control_ack(client.notices[0]);
    client.link.control_ack(ack);
    EXPECT_TRUE(client.answered_ok());
    client.link.control_ack(ack);
    EXPECT_EQ(client.answer(), ErrorCode::STALE_GENERATION);
    ack = Client::control_ack(client.notices[1]);
    ack.result = wire::ControlResult::ERROR;
    client.link.control_ack(ack);
    EXPECT_TRUE(client.answered_ok());
    client.link.heartbeat(client.heartbeat_of());
    EXPECT_EQ(client.answer(), ErrorCode::UNKNOWN_MEMBER);
}

TEST(Contract, G5_a_partition_moves_once_its_owner_has_let_go_of_it) {
    DeliveryBench bench(2);
    bench.publish_many(3, 1);
    Team team(bench);
    Member& first = team.add();
    first.acks = false;
    team.run_for(milliseconds(50));
    ASSERT_EQ(first.got.size(), 3u);
    first.confirms = false;
    Member& second = team.add();
    second.confirms = false;
    team.run_for(milliseconds(100));

    // REVOKE, and nothing else, until the old owner has confirmed it.
    ASSERT_EQ(first.unconfirmed.size(), 1u);
    const wire::Notice revoke = first.unconfirmed[0];
    EXPECT_EQ(revoke.kind, wire::NoticeKind::REVOKE);
    EXPECT_EQ(revoke.partition, PartitionIndex(1));
    EXPECT_EQ(revoke.ownership_epoch, OwnershipEpoch(1));
    EXPECT_TRUE(bench.delivery().is_rebalancing(revoke.group_id));
    EXPECT_TRUE(second.notices.empty());
    // What it has still settles.
    first.ack(first.got[0]);
    first.nack(first.got[2], wire::NackReason::REQUEUE);
    bench.publish_many(1, 0);
    bench.publish_many(1, 1);
    team.run_for(milliseconds(50));
    ASSERT_EQ(first.got.size(), 4u);
    EXPECT_EQ(first.got[3].partition, PartitionIndex(0)) << "the other partition goes on";
    EXPECT_EQ(bench.delivery().group_state(revoke.group_id)[1].ack_floor, Sequence(1));

    first.confirm_all();
    first.ack(first.got[1]);
    team.run_for(milliseconds(50));
    EXPECT_EQ(bench.delivery().group_state(revoke.group_id)[1].ack_floor, Sequence(1)) << "0x0022";
    ASSERT_EQ(second.unconfirmed.size(), 1u);
    EXPECT_EQ(second.unconfirmed[0].kind, wire::NoticeKind::ASSIGN);
    EXPECT_EQ(second.unconfirmed[0].ownership_epoch, OwnershipEpoch(2));
    EXPECT_TRUE(second.got.empty()) << "not before CONTROL_ACK";
    second.confirm_all();
    team.run_for(milliseconds(50));
    ASSERT_EQ(second.got.size(), 3u) << "no backoff: what was not settled returned uncounted";
    EXPECT_EQ(second.got[0].sequence, Sequence(2));
    EXPECT_EQ(second.got[0].attempt, 2);
    EXPECT_EQ(second.got[1].sequence, Sequence(3));
    EXPECT_EQ(second.got[2].sequence, Sequence(4));
    team.expect_settled();
}

// covers REB-08
TEST(LateJoin, leaves_the_partitions_to_the_others_and_ends_unless_it_is_retried) {
    DeliveryBench bench(2);
    Team team(bench);
    Member& first = team.add();
    team.run_for(milliseconds(50));
    auto& late = bench.connect();
    late.sub("g", testing::TOPIC);
    late.expire_sub();
    team.run_for(milliseconds(50));
    bench.publish_many(1, 0);
    bench.publish_many(1, 1);
    team.run_for(milliseconds(200));
    EXPECT_EQ(first.got.size(), 2u);
    EXPECT_EQ(first.count(wire::NoticeKind::REVOKE), 0u);
    const ConsumerGroup& group = bench.metadata().catalog().groups().begin()->second;
    EXPECT_EQ(group.members.size(), 2u);
    team.run_for(RESERVATION_MAX);
    EXPECT_EQ(group.members.size(), 1u);
}

// Of the joins that wait together, only the last one brings an assignment.
TEST(LateJoin, tells_the_others_of_the_assignment_that_it_brought) {
    DeliveryBench bench(1);
    Team team(bench);
    bench.node().disk().faults().slow_files = {
        .prefix = "metadata", .delay = milliseconds(100), .is_of_syncs_only = true};
    const auto join_late = [&] {
        auto& late = bench.connect();
        late.sub("g", testing::TOPIC);
        late.expire_sub();
    };
    join_late();
    team.run_for(milliseconds(150));
    const Member& waiting = team.add();
    team.run_for(milliseconds(10));
    join_late();
    team.run_for(milliseconds(800));
    ASSERT_EQ(team.group().members.size(), 3u);
    EXPECT_EQ(waiting.owned.size(), 1u);
}

// While further joins are pending, the assignment that the late one brought is not corrected.
TEST(LateJoin, takes_no_partition_from_a_member_while_others_join) {
    DeliveryBench bench(2);
    Team team(bench);
    const Member& first = team.add();
    team.run_for(milliseconds(50));
    bench.node().disk().faults().slow_files = {
        .prefix = "metadata", .delay = milliseconds(200), .is_of_syncs_only = true};
    auto& late = bench.connect();
    late.sub("g", testing::TOPIC);
    late.expire_sub();
    team.run_for(milliseconds(10));
    team.add();
    team.add();
    team.run_for(milliseconds(490));
    ASSERT_EQ(team.group().members.size(), 3u);
    ASSERT_NE(team.group().ownership[1].target, team.group().ownership[1].owner);
    EXPECT_EQ(first.count(wire::NoticeKind::REVOKE), 0u);
}

// The seed decides which join comes last. That one assigns the partitions to both members.
TEST(LateJoin, gives_up_the_partitions_that_it_got_when_it_joined_with_another) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
        DeliveryBench bench(2, seed);
        Team team(bench);
        const Member& first = team.add();
        auto& late = bench.connect();
        late.sub("g", testing::TOPIC);
        late.expire_sub();
        team.run_for(milliseconds(200));
        EXPECT_EQ(team.group().members.size(), 2u) << "seed " << seed;
        EXPECT_EQ(first.owned.size(), 2u) << "seed " << seed;
    }
}

TEST(Delivery, moves_only_what_balance_needs_and_tells_nobody_else) {
    DeliveryBench bench(120);
    bench.options.group_members_max = 10;
    bench.next_term();
    Team team(bench);
    for (int i = 0; i < 9; ++i)
        team.add();
    team.run_for(milliseconds(500));
    team.expect_settled();
    const std::size_t before = team.notice_count();
    const ConsumerGroup nine = team.group();
    team.add();
    team.run_for(milliseconds(500));
    team.expect_settled();
    EXPECT_EQ(team.all.back()->count(wire::NoticeKind::ASSIGN), 12u);
    EXPECT_EQ(team.notice_count() - before, 24u);  // a REVOKE for each
    std::size_t moved_count = 0;
    for (std::size_t i = 0; i < 120; ++i)
        moved_count += team.group().ownership[i] != nine.ownership[i] ? 1u : 0u;
    EXPECT_EQ(moved_count, 12u);

    // Contract G1: the limit of members.
    const Member& eleventh = team.add();
    team.run_for(milliseconds(50));
    EXPECT_EQ(eleventh.errors, std::vector<ErrorCode>{ErrorCode::GROUP_MEMBER_LIMIT});
    team.close(10);
    // A place is free as soon as a member's connection is gone, and its partitions go to those who stay.
    team.close(3);
    const Member& next = team.add();
    team.run_for(milliseconds(500));
    EXPECT_TRUE(next.me.has_value());
    team.expect_settled();
}

TEST(Contract, G4_members_without_moves_hear_nothing_and_go_on_with_their_epochs) {
    DeliveryBench bench(3);
    Team team(bench);
    team.add();
    team.add();
    team.run_for(milliseconds(100));
    team.expect_settled();
    const std::size_t richer = team.all[0]->owned.size() == 2 ? 0 : 1;
    Member& poorer = *team.all[1 - richer];
    const std::size_t before = poorer.notices.size();
    const std::size_t revoked_before = team.all[richer]->count(wire::NoticeKind::REVOKE);
    const PartitionIndex its_partition = poorer.owned.begin()->first;
    for (int i = 0; i < 6; ++i) {
        // Three that find work, then three that do not.
        team.add();
        for (int sent = 0; sent < 5; ++sent) {
            bench.publish_many(1, its_partition.value);
            team.run_for(milliseconds(10));
            EXPECT_EQ(poorer.got.size(), static_cast<std::size_t>((i * 5) + sent + 1)) << "no gap";
        }
    }
    EXPECT_EQ(poorer.notices.size(), before);
    EXPECT_EQ(team.all[richer]->count(wire::NoticeKind::REVOKE), revoked_before + 1);
    EXPECT_EQ(team.all.back()->notices.size(), 0u);
    EXPECT_TRUE(team.all.back()->errors.empty()) << "who owns nothing may PULL";
}

TEST(Contract, G5_a_partition_may_return_to_its_old_owner_under_a_new_epoch) {
    DeliveryBench bench(2);
    Team team(bench);
    Member& first = team.add();
    team.run_for(milliseconds(50));
    first.confirms = false;
    team.add();
    team.run_for(milliseconds(50));
    ASSERT_EQ(first.unconfirmed.size(), 1u);
    team.close(1);  // the target is gone before the REVOKE is confirmed
    team.run_for(milliseconds(50));
    EXPECT_EQ(first.unconfirmed.size(), 1u);
    first.confirms = true;
    first.confirm_all();
    bench.publish_many(1, 1);
    team.run_for(milliseconds(50));
    team.expect_settled();
    EXPECT_EQ(first.owned.at(PartitionIndex(1)), OwnershipEpoch(2));
    EXPECT_EQ(first.got.size(), 1u);
}

// covers REB-06
TEST(Contract, G3_a_revoke_that_is_not_confirmed_expels_after_ten_seconds) {
    DeliveryBench bench(2);
    Team team(bench);
    Member& first = team.add();
    team.run_for(milliseconds(50));
    first.confirms = false;
    team.add();
    team.run_for(milliseconds(9'900));
    EXPECT_TRUE(first.errors.empty());
    EXPECT_TRUE(team.all[1]->owned.empty());
    team.run_for(milliseconds(300));
    ASSERT_FALSE(first.errors.empty());
    EXPECT_EQ(first.errors[0], ErrorCode::UNKNOWN_MEMBER);
    EXPECT_EQ(team.all[1]->owned.size(), 2u);
}

TEST(Contract, G5_stale_counts_as_done_and_error_on_assign_expels) {
    DeliveryBench bench(2);
    Team team(bench);
    Member& first = team.add();
    team.run_for(milliseconds(50));
    first.confirms = false;
    Member& second = team.add();
    second.confirms = false;
    team.run_for(milliseconds(50));
    ASSERT_EQ(first.unconfirmed.size(), 1u);
    wire::ControlAck ack = Client::control_ack(first.unconfirmed[0]);
    ack.result = wire::ControlResult::STALE;
    first.pulls = second.pulls = false;
    team.run_for(milliseconds(1'100));  // no PULL waits any more
    first.link.control_ack(ack);
    bench.run_for(milliseconds(50));
    first.link.got.clear();
    second.react();
    ASSERT_EQ(second.unconfirmed.size(), 1u);
    // Of another connection: contract G5, 0x0020.
    first.link.control_ack(Client::control_ack(second.unconfirmed[0]));
    bench.run_for(milliseconds(5));
    ASSERT_EQ(first.link.got.size(), 1u);
    EXPECT_EQ(error_code(first.link.got[0]), ErrorCode::STALE_GENERATION);
    first.link.got.clear();
    ack = Client::control_ack(second.unconfirmed[0]);
    ack.result = wire::ControlResult::ERROR;
    second.link.control_ack(ack);
    bench.run_for(milliseconds(50));
    EXPECT_EQ(team.group().members.size(), 1u);
    first.link.read();
    ASSERT_EQ(first.link.got.size(), 1u);
    EXPECT_EQ(first.link.got[0].op, wire::Op::NOTICE) << "the partition comes back";
}

// covers TIM-12
TEST(Contract, G5_a_clean_leave_hands_over_uncounted_and_at_once) {
    DeliveryBench bench(2);
    Team team(bench);
    team.add();
    team.add();
    team.run_for(milliseconds(100));
    team.expect_settled();
    Member& leaver = *team.all[1];
    leaver.acks = false;
    const PartitionIndex partition = leaver.owned.begin()->first;
    bench.publish_many(3, partition.value);
    team.run_for(milliseconds(20));
    ASSERT_EQ(leaver.got.size(), 3u);
    const Member& heir = *team.all[0];
    // If it joined first, it has given up a partition for the other member.
    const auto revoked_count = heir.count(wire::NoticeKind::REVOKE);
    leaver.leave();
    team.run_for(milliseconds(50));
    EXPECT_TRUE(leaver.errors.empty());
    EXPECT_EQ(heir.owned.size(), 2u);
    EXPECT_EQ(heir.count(wire::NoticeKind::REVOKE), revoked_count);
    ASSERT_EQ(heir.got.size(), 3u) << "no backoff: nothing has failed";
    EXPECT_EQ(heir.got[0].sequence, Sequence(1));
}

// covers REB-06
TEST(Contract, G6_after_a_restart_a_group_is_assigned_once_all_are_back) {
    DeliveryBench bench(12);
    {
        Team team(bench);
        for (int i = 0; i < 3; ++i)
            team.add();
        team.run_for(milliseconds(200));
        team.expect_settled();
    }
    bench.kill();
    Team team(bench);
    team.add();
    team.run_for(milliseconds(300));
    team.add();
    team.run_for(milliseconds(300));
    EXPECT_EQ(team.group().members.size(), 2u) << "those of the last term have left";
    EXPECT_EQ(team.notice_count(), 0u);
    team.add();
    team.run_for(milliseconds(100));
    team.expect_settled();
    EXPECT_EQ(team.notice_count(), 12u) << "each partition is given once";
}

TEST(Contract, G6_who_is_not_back_after_two_seconds_is_not_waited_for) {
    DeliveryBench bench(12);
    {
        Team team(bench);
        for (int i = 0; i < 3; ++i)
            team.add();
        team.run_for(milliseconds(200));
    }
    bench.kill();
    Team team(bench);
    team.add();
    team.add();
    team.run_for(milliseconds(1'900));
    EXPECT_EQ(team.notice_count(), 0u);
    team.run_for(milliseconds(200));
    team.expect_settled();
    EXPECT_EQ(team.notice_count(), 12u);
}

TEST(Delivery, members_that_join_together_are_assigned_together) {
    DeliveryBench bench(100);
    Team team(bench);
    for (int i = 0; i < 10; ++i)
        team.add();
    team.run_for(milliseconds(300));
    team.expect_settled();
    // Only who came first may have had something to give away.
    EXPECT_LE(team.notice_count(), 100u + 2 * 90u);
    EXPECT_LE(team.group().assignment_epoch, AssignmentEpoch(2));
}

TEST(Delivery, members_that_leave_together_leave_in_one_mutation) {
    DeliveryBench bench(12);
    Team team(bench);
    for (int i = 0; i < 4; ++i)
        team.add();
    team.run_for(milliseconds(200));
    team.expect_settled();
    const MembershipEpoch before = team.group().membership_epoch;
    const std::size_t notices_before = team.all[0]->notices.size();
    for (int i = 0; i < 3; ++i)
        team.close(1);
    team.run_for(milliseconds(100));
    team.expect_settled();
    EXPECT_EQ(team.group().membership_epoch, before.next());
    EXPECT_EQ(team.all[0]->notices.size(), notices_before + 9);
}

TEST(Delivery, a_leave_that_the_disk_refused_is_proposed_again) {
    DeliveryBench bench(2);
    Team team(bench);
    const Member& heir = team.add();
    team.add();
    team.run_for(milliseconds(100));
    bench.disk().faults().fails = [](const sim::DiskOperation& operation) {
        return operation.op == sim::DiskOp::WRITE && operation.path.starts_with("metadata");
    };
    team.close(1);
    team.run_for(milliseconds(100));
    ASSERT_EQ(heir.owned.size(), 1u);
    bench.disk().faults().fails = nullptr;
    team.run_for(seconds(2));
    EXPECT_EQ(heir.owned.size(), 2u);
}

// contract R2: the outcome was unknown, and nobody knows the member that there is after all.
TEST(Delivery, a_join_that_is_committed_after_its_answer_leaves_no_member_behind) {
    DeliveryBench bench(4);
    Team team(bench);
    Member& first = team.add();
    team.run_for(milliseconds(100));
    const MembershipEpoch before = team.group().membership_epoch;
    const MonoTime until = bench.now() + milliseconds(2'500);
    bench.node().disk().set_operation_hook(
        [&bench, until](sim::OperationPoint, const sim::DiskOperation& operation) {
            // Written, and then the sync takes longer than anybody waits.
            if (operation.op == sim::DiskOp::SYNC_DATA)
                bench.node().disk().faults().stalled_until = until;
        });
    team.add();
    team.run_for(milliseconds(2'400));
    EXPECT_EQ(team.all[1]->errors, std::vector<ErrorCode>{ErrorCode::MUTATION_FENCED});
    EXPECT_EQ(team.group().membership_epoch, before);
    team.close(1);
    team.run_for(seconds(2));
    EXPECT_EQ(team.group().membership_epoch, before.next().next()) << "it joined, and left";
    team.expect_settled();
    EXPECT_EQ(first.owned.size(), 4u);
    EXPECT_EQ(first.count(wire::NoticeKind::REVOKE), 0u);
}

// covers REB-10
TEST(Delivery, a_slow_member_holds_up_only_what_it_has_to_give) {
    DeliveryBench bench(12);
    Team team(bench);
    Member& slow = team.add();
    team.add();
    team.run_for(milliseconds(200));
    team.expect_settled();
    slow.confirms = false;
    const Member& third = team.add();
    team.run_for(milliseconds(100));
    EXPECT_EQ(slow.unconfirmed.size(), 2u);
    ASSERT_EQ(third.owned.size(), 2u);
    for (std::uint16_t partition = 0; partition < 12; ++partition)
        bench.publish_many(1, partition);
    team.run_for(milliseconds(100));
    const auto got_count = [&team] {
        std::size_t count = 0;
        for (const auto& member : team.all)
            count += member->got.size();
        return count;
    };
    EXPECT_EQ(got_count(), 10u) << "two partitions wait for it, and no more";
    slow.confirms = true;
    slow.confirm_all();
    team.run_for(milliseconds(100));
    team.expect_settled();
    EXPECT_EQ(got_count(), 12u);
}

}  // namespace
}  // namespace mortar::rebalance_test
