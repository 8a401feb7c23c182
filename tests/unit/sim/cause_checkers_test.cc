// The checkers that ask for the cause of a refusal, each with a history that has the cause and one that lacks it.
#include <gtest/gtest.h>

#include <deque>

#include "sim/base/kafka_codec.h"
#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim::cause_checkers_test {
namespace {

using namespace kafka_wire;  // NOLINT(google-build-using-namespace)

class Calls : public ::testing::Test {
  protected:
    template <class Call>
    AnyKafkaCall& arrive(Call call) {
        call.sent_at = call.arrived_at = now;
        call.arrival = ++tick;
        checker->on_call_arrived(calls.emplace_back(std::move(call)));
        return calls.back();
    }
    // Whether the checker accepts the response.
    bool answer(AnyKafkaCall& any, Code error = NO_ERROR) {
        const std::size_t before = violations.all().size();
        std::visit(
            [&](KafkaCall& call) {
                call.answered_at = now;
                call.answer = ++tick;
                call.term = term;
                call.error = error;
            },
            any);
        checker->on_call_answered(any);
        return violations.all().size() == before;
    }
    template <class Call>
    bool accepts(Call call, Code error = NO_ERROR) {
        return answer(arrive(std::move(call)), error);
    }

    Violations violations{[] { return MonoTime{}; }};
    WorldView view;
    std::unique_ptr<KafkaChecker> checker;
    std::deque<AnyKafkaCall> calls;
    MonoTime now;
    std::uint64_t tick = 0;
    BrokerTerm term;
};

class FencingCauses : public Calls {
  protected:
    using Kind = TransactionCall::Kind;

    FencingCauses() {
        checker = make_fencing_cause_checker(view, violations);
        accepts(call(Kind::INIT, {}, FIRST));
    }
    static TransactionCall call(Kind kind, Producer producer, Producer given = {}) {
        TransactionCall made;
        made.kind = kind;
        made.transactional_id = "x";
        made.producer = producer;
        made.timeout = seconds(2);
        made.raises_epoch = kind == Kind::INIT || given.id >= 0;
        made.given = given;
        return made;
    }
    bool may_be_fenced(Kind kind = Kind::WRITE) {
        return accepts(call(kind, FIRST), PRODUCER_FENCED);
    }

    static constexpr Producer FIRST{7, 0};
};

TEST_F(FencingCauses, a_new_process_is_one_from_when_a_broker_has_read_its_request) {
    EXPECT_FALSE(may_be_fenced());
    arrive(call(Kind::INIT, {}));
    EXPECT_TRUE(may_be_fenced());
}

TEST_F(FencingCauses, a_timeout_counts_from_the_first_write_of_the_open_transaction) {
    accepts(call(Kind::WRITE, FIRST));
    accepts(call(Kind::COMMIT, FIRST));
    now = now + seconds(10);
    accepts(call(Kind::WRITE, FIRST));
    now = now + milliseconds(1'800);
    EXPECT_FALSE(may_be_fenced());
    now = now + milliseconds(200);
    EXPECT_TRUE(may_be_fenced());
    EXPECT_FALSE(may_be_fenced(Kind::INIT));
}

TEST_F(FencingCauses, a_repeated_commit_is_fenced_only_after_the_next_epoch_was_used) {
    accepts(call(Kind::COMMIT, FIRST, {7, 1}));
    EXPECT_TRUE(may_be_fenced());
    EXPECT_FALSE(may_be_fenced(Kind::COMMIT));
    accepts(call(Kind::WRITE, {7, 1}));
    EXPECT_TRUE(may_be_fenced(Kind::COMMIT));
}

class MemberCauses : public Calls {
  protected:
    using Kind = MemberCall::Kind;

    MemberCauses() { checker = make_kafka_member_checker(view, violations); }
    static MemberCall call(Kind kind, const std::string& id, std::int32_t generation = 1) {
        MemberCall made;
        made.kind = kind;
        made.member = {"g", generation, {id}};
        return made;
    }
    static MemberCall join(const std::string& id) {
        MemberCall made = call(Kind::JOIN, id);
        made.session_timeout = seconds(4);
        made.rebalance_timeout = seconds(9);
        made.given_id = id;
        made.given_generation = 1;
        return made;
    }
    static MemberCall heartbeat(const std::string& id, std::int32_t epoch, KafkaPartitions owned,
                                std::int32_t given_epoch, KafkaPartitions assignment) {
        MemberCall made = call(Kind::MODERN_HEARTBEAT, id, epoch);
        made.rebalance_timeout = seconds(9);
        made.owned = std::move(owned);
        made.given_id = id;
        made.given_generation = given_epoch;
        made.assignment = std::move(assignment);
        return made;
    }
    bool may_be_unknown() { return accepts(call(Kind::HEARTBEAT, "a"), UNKNOWN_MEMBER_ID); }

    const KafkaPartitions partition = {{"t", 0}};
};

TEST_F(MemberCauses, a_session_does_not_run_while_a_member_waits_to_join) {
    accepts(join("a"));
    accepts(call(Kind::SYNC, "a"));
    now = now + seconds(3);
    EXPECT_FALSE(may_be_unknown());
    AnyKafkaCall& waiting = arrive(join("a"));
    now = now + seconds(2);
    EXPECT_FALSE(answer(waiting, UNKNOWN_MEMBER_ID));
    EXPECT_TRUE(may_be_unknown());
}

TEST_F(MemberCauses, a_new_leader_may_forget_only_a_member_without_an_assignment) {
    accepts(join("a"));
    term.leader_epoch = LeaderEpoch(2);
    EXPECT_TRUE(may_be_unknown());
    accepts(call(Kind::SYNC, "a"));
    term.leader_epoch = LeaderEpoch(3);
    EXPECT_FALSE(may_be_unknown());
    EXPECT_FALSE(accepts(call(Kind::HEARTBEAT, "a"), ILLEGAL_GENERATION));
    EXPECT_TRUE(accepts(call(Kind::HEARTBEAT, "a", 0), ILLEGAL_GENERATION));
}

TEST_F(MemberCauses, a_partition_moves_only_after_its_owner_has_given_it_up) {
    ASSERT_TRUE(accepts(heartbeat("a", 0, {}, 1, partition)));
    ASSERT_TRUE(accepts(heartbeat("a", 1, partition, 1, {})));
    EXPECT_FALSE(accepts(heartbeat("b", 0, {}, 2, partition)));
    ASSERT_TRUE(accepts(heartbeat("a", 1, {}, 2, {})));
    EXPECT_TRUE(accepts(heartbeat("b", 2, {}, 2, partition)));
    MemberCall stale = call(Kind::COMMIT, "a", 1);
    stale.committed = partition;
    EXPECT_FALSE(accepts(stale));
    EXPECT_TRUE(accepts(stale, STALE_MEMBER_EPOCH));
}

class Turns : public Calls {
  protected:
    Turns() { checker = make_kafka_turn_checker({"t", 0}, violations); }

    bool may_be_passed_by(int small_count) {
        BatchCall batch;
        batch.first_partition = {"t", 0};
        batch.bytes = 1'000;
        AnyKafkaCall& waiting = arrive(batch);
        batch.conn = 1;
        batch.bytes = 100;
        for (int i = 0; i < small_count; ++i)
            accepts(batch);
        return answer(waiting, REQUEST_TIMED_OUT);
    }
};

TEST_F(Turns, small_batches_pass_a_large_one_but_do_not_starve_it) {
    EXPECT_TRUE(may_be_passed_by(12));
    EXPECT_FALSE(may_be_passed_by(13));
}

}  // namespace
}  // namespace mortar::sim::cause_checkers_test
