// Which proposals may be in flight together. The tests commit them by hand.
#include <gtest/gtest.h>

#include "core/meta/topic_comparison.h"
#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/meta/open_alone.h"

namespace mortar::metadata_proposer_test {
namespace {

class MetadataProposerTest : public sim::SimFixture {
  protected:
    static constexpr std::uint16_t GROUP_COUNT = 64;

    // Afterwards the window is open.
    MetadataProposerTest() {
        run_on(node, [&](Fiber& fiber) {
            log = testing::open_alone(fiber, env, "metadata", 1024, LeaderEpoch(1)).value();
            log->propose(fiber, TopicCreated{"t", 1}).value();
            for (int i = 0; i < GROUP_COUNT; ++i)
                log->propose(fiber, GroupCreated{"g" + std::to_string(i), TopicId(1), {{}}})
                    .value();
        });
        join_all();
        log->set_observer(nullptr);
        EXPECT_EQ(std::exchange(committed_count, 0), GROUP_COUNT);
    }
    ~MetadataProposerTest() override { node.kill(); }

    void join(std::uint16_t group) {
        node.scheduler().spawn("test.join", [this, group_id = GroupId(group)](Fiber& fiber) {
            const auto make = [&](const Catalog&) {
                return MutationBody(MemberJoined{group_id, {}});
            };
            committed_count += log->propose(fiber, make).ok() ? 1 : 0;
        });
    }
    // Its outcome is appended to `outcomes`.
    void propose(const MutationBody& body) {
        start_in_order([this, body](Fiber& fiber) {
            Result<MutationId> outcome = log->propose(fiber, body);
            outcomes.push_back(std::move(outcome));
        });
    }
    // The scheduler runs fibers that are ready together in a random order.
    void start_in_order(std::function<void(Fiber&)> body) {
        world.run_for(milliseconds(1));
        node.scheduler().spawn("test.propose", std::move(body));
        world.run_for(milliseconds(1));
    }
    std::ptrdiff_t count_outcomes(ErrorCode code) const {
        return std::ranges::count_if(outcomes, [code](const auto& each) { return each.is(code); });
    }
    void join_all() {
        for (std::uint16_t group = 1; group <= GROUP_COUNT; ++group)
            join(group);
        world.run_for(milliseconds(200));
    }
    std::uint64_t uncommitted() {
        world.run_for(milliseconds(50));
        return sequence_distance(log->commit_seq(), log->end().last);
    }
    void commit() { log->advance_commit(log->end().last); }

    sim::SimNode& node = world.add_node("n");
    Env env = node.env();
    std::unique_ptr<MetadataLog> log;
    int committed_count = 0;
    std::vector<Result<MutationId>> outcomes;
};

TEST_F(MetadataProposerTest, validates_against_the_mutations_in_flight) {
    propose(TopicDeleted{TopicId(1)});
    propose(TopicCreated{"t", 2});
    propose(PartitionsAdded{TopicId(1), 2});
    propose(GroupCreated{"g0", TopicId(3), {{}, {}}});
    EXPECT_EQ(uncommitted(), 3u);
    EXPECT_TRUE(outcomes.empty());
    commit();
    EXPECT_EQ(uncommitted(), 0u);
    ASSERT_EQ(outcomes.size(), 4u);
    EXPECT_EQ(std::ranges::count(outcomes, true, [](const auto& each) { return each.ok(); }), 3);
    EXPECT_EQ(log->catalog().find_group("g0")->topic_id, TopicId(3));
}

TEST_F(MetadataProposerTest, says_that_a_topic_exists_only_once_that_is_committed) {
    propose(TopicCreated{"new", 1});
    propose(TopicCreated{"new", 1});
    EXPECT_EQ(uncommitted(), 1u);
    EXPECT_TRUE(outcomes.empty());
    commit();
    EXPECT_EQ(uncommitted(), 0u);
    ASSERT_EQ(outcomes.size(), 2u);
    EXPECT_EQ(count_outcomes(ErrorCode::TOPIC_EXISTS_MISMATCH), 1);
}

TEST_F(MetadataProposerTest, asks_for_a_retry_if_the_reason_for_a_refusal_is_not_committed) {
    propose(TopicCreated{"new", 1});
    propose(TopicCreated{"new", 1});
    EXPECT_EQ(uncommitted(), 1u);
    log->end_term();
    world.run_for(milliseconds(1));
    ASSERT_EQ(outcomes.size(), 2u);
    EXPECT_EQ(count_outcomes(ErrorCode::MUTATION_FENCED), 1);
    EXPECT_EQ(count_outcomes(ErrorCode::METADATA_READ_ONLY), 1);
}

TEST_F(MetadataProposerTest, makes_a_change_from_committed_state_only_after_those_that_conflict) {
    std::vector<bool> saw_group;
    const auto propose_about_topic = [&] {
        start_in_order([&](Fiber& fiber) {
            const auto conflicts = [&](const Catalog& projected) {
                return differ_in_topic(log->catalog(), projected, TopicId(1));
            };
            const auto make = [&](const Catalog&) {
                saw_group.push_back(log->catalog().find_group("late") != nullptr);
                return MutationBody(MemberJoined{GroupId(2), {}});
            };
            EXPECT_TRUE(log->propose_after(fiber, conflicts, make).ok());
        });
    };
    join(1);
    propose(TopicCreated{"other", 1});
    propose_about_topic();
    propose(GroupCreated{"late", TopicId(1), {{}}});
    propose_about_topic();
    EXPECT_EQ(uncommitted(), 4u);
    commit();
    EXPECT_EQ(uncommitted(), 1u);
    EXPECT_EQ(saw_group, (std::vector{false, true}));
}

TEST_F(MetadataProposerTest, decides_nothing_behind_a_new_format_or_a_revocation) {
    const auto expect_barrier = [&](const MutationBody& body) {
        propose(body);
        join(1);
        EXPECT_EQ(uncommitted(), 1u);
        commit();
        EXPECT_EQ(uncommitted(), 1u);
        commit();
        EXPECT_EQ(uncommitted(), 0u);
        ASSERT_TRUE(outcomes.back().ok());
    };
    for (std::uint16_t format = 2; format <= 4; ++format)
        expect_barrier(FormatRaised{format});
    expect_barrier(AclsChanged{false, {Acl{.user = "u", .name = "t", .is_denial = true}}});
    EXPECT_EQ(committed_count, 4);
}

TEST_F(MetadataProposerTest, waits_for_a_change_whose_outcome_is_unknown) {
    join(1);
    world.run_for(METADATA_COMMIT_TIMEOUT * 2);
    ASSERT_GT(log->proposal_window(), 1u);
    join(1);
    EXPECT_EQ(uncommitted(), 1u);
}

TEST_F(MetadataProposerTest, closes_its_window_when_commits_are_slow) {
    join_all();
    EXPECT_EQ(uncommitted(), log->proposal_window());
    world.run_for(milliseconds(1500));
    commit();
    EXPECT_GT(uncommitted(), 0u);
    EXPECT_EQ(log->proposal_window(), 1u);
}

TEST_F(MetadataProposerTest, keeps_a_small_window_while_a_commit_is_as_slow_by_itself) {
    join_all();
    for (int round = 0; round < 3; ++round) {
        world.run_for(milliseconds(900));
        commit();
        EXPECT_GT(uncommitted(), 3u);
        EXPECT_LE(log->proposal_window(), 8u);
    }
}

TEST_F(MetadataProposerTest, keeps_the_order_of_changes_that_wait_through_many_slow_commits) {
    constexpr int CHANGE_COUNT = 12;
    node.disk().faults().capacity_bytes = METADATA_SPACE_RESERVE_BYTES;  // one at a time
    world.run_for(seconds(1));
    std::vector<int> order;
    for (int round = 0; round < CHANGE_COUNT * 6; ++round) {
        if (round < CHANGE_COUNT) {
            start_in_order([&, round](Fiber& fiber) {
                const GroupId group_id(static_cast<std::uint16_t>(round + 1));
                EXPECT_TRUE(log->propose(fiber, MemberJoined{group_id, {}}).ok());
                order.push_back(round);
            });
        }
        world.run_for(milliseconds(300));
        if (round % 5 == 4) commit();
    }
    EXPECT_EQ(order.size(), CHANGE_COUNT);
    EXPECT_TRUE(std::ranges::is_sorted(order));
}

TEST_F(MetadataProposerTest, a_join_on_a_full_disk_waits_for_the_one_in_flight) {
    join(1);
    EXPECT_EQ(uncommitted(), 1u);
    node.disk().faults().capacity_bytes = METADATA_SPACE_RESERVE_BYTES;
    join(2);
    EXPECT_EQ(uncommitted(), 1u);
    commit();
    EXPECT_EQ(uncommitted(), 1u);
    commit();
    EXPECT_EQ(uncommitted(), 0u);
    EXPECT_EQ(committed_count, 2);
}

}  // namespace
}  // namespace mortar::metadata_proposer_test
