// Consumer groups on three whole brokers while their leader dies: what one leader promised binds the next.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "core/admin/metrics.h"
#include "core/fiber/deadline.h"
#include "core/wire/codec.h"
#include "core/wire/frame.h"
#include "tests/unit/cluster_world.h"

namespace mortar::group_failover_test {
namespace {

using testing::NODES;
using Place = std::pair<PartitionIndex, Sequence>;

enum class Verdict : std::uint8_t { ACK, REQUEUE, REJECT, HOLD };

// What all members of a group saw, and what they were promised.
struct History {
    std::function<Verdict(const wire::Msg&)> judge = [](const wire::Msg&) { return Verdict::ACK; };
    std::set<Place> acked;                    // answered OK
    std::map<Place, std::uint16_t> failures;  // the same
};

// A client that does one thing after the other, and goes from node to node until one takes it in.
class Client {
  public:
    Client(sim::SimNode& machine, History& record) : machine_(machine), record_(record) {}

    void start() {
        machine_.scheduler().spawn("test.member", [this](Fiber& fiber) {
            for (std::size_t i = 0;; ++i) {
                serve(fiber, "n" + std::to_string(i % NODES) + ":7188");
                if (!pause(fiber, milliseconds(50))) return;
            }
        });
    }
    // In one fiber: PUBs, each until it is answered OK.
    void publish(Fiber& fiber, std::uint16_t partition_count, std::uint64_t count) {
        for (std::size_t i = 0; count > 0; ++i) {
            if (!connect(fiber, "n" + std::to_string(i % NODES) + ":7188")) continue;
            if (!ask(fiber, wire::Declare{"orders", partition_count, 0})) continue;
            for (; count > 0; --count) {
                wire::Pub pub;
                pub.topic_id = TopicId(1);
                pub.partition = PartitionIndex(static_cast<std::uint16_t>(count % partition_count));
                pub.value = as_byte_span(std::string_view("value"));
                if (!ask(fiber, pub)) break;
            }
        }
    }
    bool is_member = false;

  private:
    bool pause(Fiber& fiber, Duration duration) {
        const MonoTime until = deadline_after(machine_.clock(), duration);
        return machine_.scheduler().sleep_until(fiber, until).ok();
    }
    bool connect(Fiber& fiber, const std::string& address) {
        reader_.reset();
        conn_.reset();
        notices_.clear();
        messages_.clear();
        Result<std::unique_ptr<Conn>> connected = machine_.net().connect(
            fiber, address, deadline_after(machine_.clock(), milliseconds(200)));
        if (!connected.ok()) return pause(fiber, milliseconds(20)) && false;
        conn_ = std::move(connected).value();
        reader_ = std::make_unique<wire::FrameReader>(*conn_, machine_.clock(), budget_);
        return ask(fiber, testing::connect_message());
    }
    // Pushes that come before the answer are kept. False: refused, or the connection is lost; the code is in refusal_.
    bool ask(Fiber& fiber, const auto& message) {
        refusal_.reset();
        ByteVector frame;
        wire::encode(frame, message);
        const ByteSpan parts[] = {frame};
        const MonoTime deadline = deadline_after(machine_.clock(), seconds(6));
        if (!conn_->write(fiber, parts, deadline).ok()) return false;
        while (true) {
            const auto got = reader_->read(fiber, {wire::MAX_FRAME_LEN, deadline});
            if (!got.ok()) return false;
            const wire::Op op{got->op};
            if (op == wire::Op::NOTICE) {
                notices_.push_back(wire::decode_notice(got->payload).value());
            } else if (op == wire::Op::MSG) {
                messages_.push_back(wire::decode_msg(got->payload).value());
                messages_.back().key = messages_.back().value = {};
            } else if (op == wire::Op::OK) {
                const ByteSpan result = wire::decode_ok(got->payload).value().result;
                result_.assign(result.begin(), result.end());
                return true;
            } else {
                refusal_ = static_cast<ErrorCode>(wire::decode_err(got->payload).value().code);
                return false;
            }
        }
    }
    void serve(Fiber& fiber, const std::string& address) {
        is_member = false;
        if (!connect(fiber, address)) return;
        wire::Sub sub;
        sub.group = "g";
        sub.topic_id = TopicId(1);
        if (!ask(fiber, sub)) return;
        const wire::SubResult me = wire::decode_sub_result(result_).value();
        is_member = true;
        wire::Pull pull;
        pull.subscription_id = me.subscription_id;
        pull.member_id = me.member_id;
        pull.membership_epoch = me.membership_epoch;
        pull.assignment_epoch = me.assignment_epoch;
        pull.wait_ms = 50;
        while (confirm_all(fiber) && ask(fiber, pull) && settle_all(fiber)) {
        }
        is_member = false;
    }
    bool confirm_all(Fiber& fiber) {
        while (!notices_.empty()) {
            const wire::Notice notice = notices_.front();
            notices_.erase(notices_.begin());
            const wire::ControlAck confirmed{notice.notice_id,        notice.kind,
                                             notice.group_id,         notice.membership_epoch,
                                             notice.assignment_epoch, notice.ownership_epoch,
                                             wire::ControlResult::OK};
            if (!ask(fiber, confirmed)) return false;
        }
        return true;
    }
    bool settle_all(Fiber& fiber) {
        for (const wire::Msg& msg : std::exchange(messages_, {})) {
            const Place place{msg.partition, msg.sequence};
            EXPECT_FALSE(record_.acked.contains(place))
                << "partition " << msg.partition.value << " sequence " << msg.sequence.value;
            const Verdict verdict = record_.judge(msg);
            if (verdict == Verdict::HOLD) continue;
            bool is_ok = false;
            if (verdict == Verdict::ACK) {
                is_ok =
                    ask(fiber, wire::Ack{msg.subscription_id, msg.topic_id, msg.partition,
                                         msg.sequence, msg.delivery_id, msg.ownership_epoch, 0});
                if (is_ok) record_.acked.insert(place);
            } else {
                const auto reason = verdict == Verdict::REJECT ? wire::NackReason::REJECT
                                                               : wire::NackReason::REQUEUE;
                is_ok = ask(fiber, wire::Nack{msg.subscription_id, msg.topic_id, msg.partition,
                                              msg.sequence, msg.delivery_id, msg.ownership_epoch,
                                              reason, 0});
                if (is_ok) ++record_.failures[place];
            }
            const bool has_moved_on =
                refusal_ == ErrorCode::UNKNOWN_DELIVERY || refusal_ == ErrorCode::STALE_OWNER;
            if (!is_ok && !has_moved_on) return false;
        }
        return true;
    }

    sim::SimNode& machine_;
    History& record_;
    wire::FrameBudget budget_;
    std::unique_ptr<Conn> conn_;
    std::unique_ptr<wire::FrameReader> reader_;
    std::optional<ErrorCode> refusal_;
    ByteVector result_;
    std::vector<wire::Notice> notices_;
    std::vector<wire::Msg> messages_;
};

class GroupFailover : public testing::ClusterWorld {
  protected:
    ~GroupFailover() override { machine.kill(); }

    // Nothing while no node that lives is in office.
    std::optional<std::size_t> leader() const {
        for (std::size_t i = 0; i < NODES; ++i) {
            if (nodes[i]->alive() && brokers[i]->replica_status().is_in_office) return i;
        }
        return std::nullopt;
    }
    void publish(std::uint16_t partition_count, std::uint64_t count) {
        bool is_done = false;
        Client producer(machine, record);
        machine.scheduler().spawn("test.publish", [&](Fiber& fiber) {
            producer.publish(fiber, partition_count, count);
            is_done = true;
        });
        ASSERT_TRUE(run_until([&] { return is_done; }, seconds(60)));
    }
    void add_member() {
        members.push_back(std::make_unique<Client>(machine, record));
        members.back()->start();
    }
    // The one in office dies, and comes back when another one leads.
    void replace_leader() {
        const std::optional<std::size_t> old = leader();
        ASSERT_TRUE(old.has_value());
        kill(*old);
        ASSERT_TRUE(run_until([&] { return leader().has_value(); }, seconds(20)));
        restart(*old);
    }
    std::vector<Delivery::PartitionState> state() const {
        const std::optional<std::size_t> at = leader();
        if (!at || brokers[*at]->delivery() == nullptr) return {};
        const ConsumerGroup* group = brokers[*at]->catalog().find_group("g");
        if (group == nullptr) return {};
        return brokers[*at]->delivery()->group_state(group->group_id);
    }
    // Of the node in office; of each sample, with its labels, the value.
    std::map<std::string, std::string> metrics() {
        std::string page;
        const std::size_t at = leader().value();
        nodes[at]->scheduler().spawn("test.scrape", [&](Fiber& fiber) {
            Env env = nodes[at]->env();
            page = make_metrics(fiber, env, *brokers[at]).value();
        });
        EXPECT_TRUE(run_until([&] { return !page.empty(); }, seconds(1)));
        std::map<std::string, std::string> samples;
        for (std::size_t begin = 0; begin < page.size();) {
            const std::size_t end = page.find('\n', begin);
            const std::string line = page.substr(begin, end - begin);
            const std::size_t blank = line.rfind(' ');
            if (line.front() != '#') samples[line.substr(0, blank)] = line.substr(blank + 1);
            begin = end + 1;
        }
        return samples;
    }
    bool is_all_settled() const {
        const std::vector<Delivery::PartitionState> partitions = state();
        return !partitions.empty() &&
               std::all_of(partitions.begin(), partitions.end(), [](const auto& partition) {
                   return partition.ack_floor == partition.last_seq;
               });
    }

    sim::SimNode& machine = world.add_node("clients");
    History record;
    std::vector<std::unique_ptr<Client>> members;
};

// contract D1; covers DUP-01, DUP-03
TEST_F(GroupFailover, what_was_acknowledged_never_comes_again) {
    publish(2, 200);
    ASSERT_FALSE(HasFatalFailure());
    Rng rng(7);
    record.judge = [&rng](const wire::Msg&) {
        return rng.one_in(20) ? Verdict::ACK : Verdict::HOLD;
    };
    add_member();
    for (int failover = 0; failover < 5; ++failover) {
        const std::size_t before = record.acked.size();
        ASSERT_TRUE(run_until([&] { return record.acked.size() > before; }, seconds(30)));
        world.run_for(microseconds(rng.between(0, 5'000)));
        replace_leader();
        ASSERT_FALSE(HasFatalFailure());
    }
    EXPECT_LT(record.acked.size(), 200u);
    record.judge = [](const wire::Msg&) { return Verdict::ACK; };
    ASSERT_TRUE(run_until([&] { return is_all_settled(); }, seconds(60)));
    // An ACK whose answer was lost counts for the group, and not here.
    EXPECT_GE(record.acked.size(), 190u);
    std::uint64_t acknowledged = 0;
    for (const Delivery::PartitionState& partition : state())
        acknowledged += partition.acknowledged;
    EXPECT_EQ(acknowledged, 200u);
}

// contract D3, D4, L1; covers DUR-07, DLQ-09
TEST_F(GroupFailover, failures_survive_and_the_fifth_makes_one_letter) {
    publish(1, 2);
    ASSERT_FALSE(HasFatalFailure());
    const Place poison{PartitionIndex(0), Sequence(1)};
    std::uint16_t allowed = 2;
    bool is_held = false;
    record.judge = [&](const wire::Msg& msg) {
        if (msg.sequence != Sequence(1)) return Verdict::ACK;
        const std::uint16_t failed = record.failures[poison];
        EXPECT_GT(msg.attempt, failed);
        EXPECT_EQ((msg.flags & wire::MSG_FLAG_LAST) != 0, failed == 4);
        is_held = failed == allowed;
        return is_held ? Verdict::HOLD : Verdict::REQUEUE;
    };
    add_member();
    while (allowed < 5) {
        ASSERT_TRUE(run_until([&] { return is_held; }, seconds(20)));
        is_held = false;
        ++allowed;
        replace_leader();
        ASSERT_FALSE(HasFatalFailure());
    }
    ASSERT_TRUE(run_until([&] { return record.failures[poison] == 5; }, seconds(20)));
    replace_leader();  // with the letter just written, or about to be
    ASSERT_FALSE(HasFatalFailure());
    ASSERT_TRUE(run_until([&] { return is_all_settled(); }, seconds(60)));
    EXPECT_EQ(state()[0].dead, 1u);
    EXPECT_EQ(brokers[*leader()]->topic("orders.dlq")->partitions[0].commit_seq, Sequence(1));
}

// contract G6; covers REB-06
TEST_F(GroupFailover, several_members_go_on_under_the_next_leader) {
    publish(6, 300);
    ASSERT_FALSE(HasFatalFailure());
    for (int i = 0; i < 3; ++i)
        add_member();
    // Those of the leader before are still in the catalog when the next one takes office.
    MemberId newest_before;
    const auto is_stable = [&] {
        const std::optional<std::size_t> at = leader();
        const std::optional<GroupStatus> group =
            at ? brokers[*at]->group("g") : std::optional<GroupStatus>();
        return group && group->members.size() == 3 && group->members.front() > newest_before &&
               group->state == GroupState::STABLE;
    };
    for (int failover = 0; failover < 3; ++failover) {
        ASSERT_TRUE(run_until(is_stable, seconds(20)));
        const GroupStatus group = brokers[*leader()]->group("g").value();
        newest_before = group.members.back();
        std::map<MemberId, int> shares;
        for (const GroupPartitionStatus& partition : group.partitions)
            ++shares[partition.owner];
        EXPECT_EQ(shares.size(), 3u);
        for (const auto& [member_id, share] : shares)
            EXPECT_EQ(share, 2) << member_id.value;
        publish(6, 60);
        replace_leader();
        ASSERT_FALSE(HasFatalFailure());
    }
    ASSERT_TRUE(run_until([&] { return is_stable() && is_all_settled(); }, seconds(60)));
}

// contract 5: counters survive where the ledger does
TEST_F(GroupFailover, counters_go_on_under_the_next_leader) {
    publish(2, 40);
    ASSERT_FALSE(HasFatalFailure());
    record.judge = [&](const wire::Msg& msg) {
        const Place place{msg.partition, msg.sequence};
        if (msg.sequence.value % 10 == 1) return Verdict::REJECT;
        return msg.sequence.value % 10 == 2 && !record.failures.contains(place) ? Verdict::REQUEUE
                                                                                : Verdict::ACK;
    };
    add_member();
    ASSERT_TRUE(run_until([&] { return is_all_settled(); }, seconds(60)));
    const std::uint64_t first_life = nodes[0]->life();
    const auto check = [&] {
        const std::map<std::string, std::string> samples = metrics();
        // That counter is the process's own.
        const char* bytes = nodes[leader().value()]->life() == first_life ? "200" : "0";
        const std::pair<const char*, const char*> expected[] = {
            {R"(mortarmq_topic_messages_produced_total{topic="orders"})", "40"},
            {R"(mortarmq_topic_messages_delivered_total{topic="orders"})", "36"},
            {R"(mortarmq_topic_messages_dropped_total{topic="orders"})", "4"},
            {R"(mortarmq_topic_messages_dlq_total{topic="orders"})", "4"},
            {R"(mortarmq_topic_messages_produced_total{topic="orders.dlq"})", "4"},
            {R"(mortarmq_topic_bytes_total{topic="orders"})", bytes},
            {R"(mortarmq_partition_depth{topic="orders",partition="1"})", "0"},
            {R"(mortarmq_partition_last_seq{topic="orders",partition="1"})", "20"},
            {R"(mortarmq_group_lag{topic="orders",group="g"})", "0"},
            {R"(mortarmq_group_in_flight{topic="orders",group="g"})", "0"},
            {R"(mortarmq_group_retries_total{topic="orders",group="g"})", "4"},
        };
        for (const auto& [name, value] : expected) {
            ASSERT_TRUE(samples.contains(name)) << name;
            EXPECT_EQ(samples.at(name), value) << name;
        }
    };
    check();
    EXPECT_TRUE(metrics().contains(R"(mortarmq_e2e_latency_ms{quantile="p99"})"));
    for (int failover = 0; failover < 2; ++failover) {
        replace_leader();
        ASSERT_FALSE(HasFatalFailure());
        ASSERT_TRUE(run_until([&] { return is_all_settled(); }, seconds(60)));
        check();
        ASSERT_FALSE(HasFatalFailure());
    }
}

}  // namespace
}  // namespace mortar::group_failover_test
