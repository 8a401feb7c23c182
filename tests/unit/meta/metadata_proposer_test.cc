// Which proposals may be in flight together. The tests commit them by hand.
#include <gtest/gtest.h>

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
            committed_count += log->propose_for_group(fiber, group_id, make).ok() ? 1 : 0;
        });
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
};

TEST_F(MetadataProposerTest, overlaps_only_changes_of_different_groups) {
    join(1);
    join(1);
    join(2);
    EXPECT_EQ(uncommitted(), 2u);
    EXPECT_EQ(committed_count, 0);
    commit();
    EXPECT_EQ(uncommitted(), 1u);
    EXPECT_EQ(committed_count, 2);
}

TEST_F(MetadataProposerTest, overlaps_nothing_with_another_mutation_even_after_its_timeout) {
    join(1);
    EXPECT_EQ(uncommitted(), 1u);
    node.scheduler().spawn("test.delete", [this](Fiber& fiber) {
        EXPECT_TRUE(log->propose(fiber, TopicDeleted{TopicId(1)}).is(ErrorCode::MUTATION_FENCED));
    });
    EXPECT_EQ(uncommitted(), 1u);
    commit();
    world.run_for(METADATA_COMMIT_TIMEOUT * 2);
    join(2);
    EXPECT_EQ(uncommitted(), 1u);
    commit();
    EXPECT_EQ(uncommitted(), 0u);
    EXPECT_EQ(committed_count, 1);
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
    world.run_for(seconds(1));
    commit();
    EXPECT_GT(uncommitted(), 0u);
    EXPECT_EQ(log->proposal_window(), 1u);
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
