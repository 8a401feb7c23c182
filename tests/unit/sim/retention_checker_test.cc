#include "sim/checkers/retention_checker.h"

#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"

namespace mortar::sim::retention_checker_test {
namespace {

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(0)};
constexpr ConnId CONNECTION = 1;

class UnknownOutcome : public ::testing::Test {
  protected:
    UnknownOutcome() {
        view.broker_of[CONNECTION] = 0;
        publish(1);
    }

    AdminRequest send(const wire::Manage& manage) {
        AdminRequest admin{++last_id, DeclareRequest{"t", 0, wire::DECLARE_FLAG_MANAGE, manage},
                           CONNECTION};
        checker.on_admin(admin);
        return admin;
    }
    void publish(std::uint64_t sequence) {
        world.run_for(seconds(1));
        const PubRequest request{CONNECTION, LOG, {}, {}, sequence};
        wire::PubResult result;
        result.sequence = Sequence(sequence);
        checker.on_pub(request);
        checker.on_pub_ok(request, result);
    }
    bool accepts_trim(std::uint64_t through) {
        checker.on_trim_committed("t", LOG, Sequence(through));
        return !violations.any();
    }

    HeapStackPool stacks;
    SimWorld world{1, stacks};
    WorldView view;
    Violations violations{[] { return MonoTime{}; }};
    RetentionChecker checker{view, world, violations};
    std::uint64_t last_id = 0;
};

TEST_F(UnknownOutcome, of_a_purge_explains_one_trim) {
    send({wire::ManageAction::PURGE});
    publish(2);
    EXPECT_TRUE(accepts_trim(2));
    publish(3);
    EXPECT_FALSE(accepts_trim(3));
}

TEST_F(UnknownOutcome, of_a_purge_covers_nothing_published_after_its_error) {
    checker.on_admin_error(send({wire::ManageAction::PURGE}), ErrorCode::MUTATION_FENCED);
    publish(2);
    EXPECT_TRUE(accepts_trim(1));
    EXPECT_FALSE(accepts_trim(2));
}

TEST_F(UnknownOutcome, of_a_purge_covers_nothing_published_after_its_broker_restarted) {
    send({wire::ManageAction::PURGE});
    for (const std::uint64_t life : {1u, 2u})
        checker.on_replica_views({{0, life, {}, false, {}, {}}});
    publish(2);
    EXPECT_FALSE(accepts_trim(2));
}

TEST_F(UnknownOutcome, of_a_policy_ends_with_the_next_acknowledged_one) {
    checker.on_admin_error(send({wire::ManageAction::ALTER, UINT8_MAX, {.max_bytes = 1}}),
                           ErrorCode::MUTATION_FENCED);
    publish(2);
    EXPECT_TRUE(accepts_trim(1));
    checker.on_admin_ok(send({wire::ManageAction::ALTER, UINT8_MAX, {}}), {});
    EXPECT_FALSE(accepts_trim(2));
}

}  // namespace
}  // namespace mortar::sim::retention_checker_test
