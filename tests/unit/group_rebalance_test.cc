// A member joins a busy group on three whole brokers, all by the client library: what moves, and who feels it.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "core/fiber/deadline.h"
#include "core/fiber/group.h"
#include "tests/unit/cluster_world.h"

namespace mortar::group_rebalance_test {
namespace {

constexpr std::uint16_t PARTITIONS = 120;
// Between two messages of a partition.
constexpr Duration SPACING = milliseconds(60);
// For syncs and what travels; the simulated ones take well below a millisecond.
constexpr Duration TOLERANCE = milliseconds(5);
// So long an application works on each: a partition moves only once its owner is done with it.
constexpr Duration HANDLING = milliseconds(400);

// What the handlers saw of one partition.
struct Seen {
    std::vector<Sequence> sequences;
    std::set<std::size_t> members;
    MonoTime last_at = NEVER;
    Duration longest_gap;
};

class GroupRebalance : public testing::ClusterWorld {
  protected:
    GroupRebalance() {
        // Disks and networks have their moods; here nothing but the rebalance may hold a message up.
        sim::DiskSpeed steady = sim::DiskSpeed::nvme();
        steady.hiccup_one_in = 1'000'000'000;
        for (sim::SimNode* node : nodes)
            node->disk().set_speed(steady);
        sim::NetSpeed smooth;
        smooth.delay_one_in = 1'000'000'000;
        world.network().set_speed(smooth);
    }
    ~GroupRebalance() override { machine.kill(); }

    client::ClientEnv env() { return client::client_env(machine.env()); }
    client::LinkOptions link(const std::string& name) const {
        client::LinkOptions options;
        for (std::size_t i = 0; i < testing::NODES; ++i)
            options.addresses.push_back(ClusterWorld::name(i) + ":7188");
        options.token = testing::TOKEN;
        options.rng_name = name;
        return options;
    }

    void create_topic() {
        bool is_created = false;
        machine.scheduler().spawn("test.create", [&](Fiber& fiber) {
            client::Link admin(env(), link("admin"));
            admin.start();
            const MonoTime deadline = deadline_after(machine.clock(), seconds(20));
            is_created =
                client::create_topic(fiber, env(), admin, "orders", PARTITIONS, deadline).ok();
            admin.close(fiber);
        });
        ASSERT_TRUE(run_until([&] { return is_created; }, seconds(30)));
    }

    // One message after the other, each partition in its turn.
    void publish_steadily() {
        machine.scheduler().spawn("test.publish", [this](Fiber& fiber) {
            client::Producer producer(env(), link("producer"));
            producer.start();
            MonoTime due = machine.clock().now();
            while (!is_stopping) {
                due = due + Duration{SPACING.ns / PARTITIONS};
                if (!machine.scheduler().sleep_until(fiber, due).ok()) return;
                const Result<void> taken =
                    producer.publish_async(fiber, "orders", "", "value",
                                           [this](const Result<client::Published>& published) {
                                               EXPECT_TRUE(published.ok());
                                               ++published_count;
                                           });
                EXPECT_TRUE(taken.ok());
            }
            EXPECT_TRUE(producer.flush(fiber).ok());
            is_published = true;
            producer.close(fiber);
        });
    }

    void add_member() {
        const std::size_t index = owned.size();
        owned.emplace_back();
        machine.scheduler().spawn("test.member", [this, index](Fiber& fiber) {
            client::ConsumerOptions options;
            options.topic = "orders";
            options.group = "g";
            options.on_assigned = [this, index](PartitionIndex partition) {
                owned[index].insert(partition);
                ++assigned_count;
            };
            options.on_revoked = [this, index](PartitionIndex partition) {
                owned[index].erase(partition);
                ++revoked_count;
            };
            client::Consumer consumer(env(), link("member" + std::to_string(index)), options);
            consumer.start();
            Group handlers(machine.scheduler());
            while (true) {
                Result<client::Message> message = consumer.next(fiber);
                if (!message.ok()) {
                    ADD_FAILURE() << message.error().to_string();
                    return handlers.cancel_and_join(fiber);
                }
                note(index, *message);
                handlers.spawn("test.handler",
                               [this, &consumer, done = std::move(*message)](Fiber& own) {
                                   const MonoTime until = deadline_after(machine.clock(), HANDLING);
                                   if (machine.scheduler().sleep_until(own, until).ok())
                                       consumer.ack(done);
                               });
            }
        });
    }

    void note(std::size_t member, const client::Message& message) {
        Seen& of = seen[message.partition];
        const MonoTime now = machine.clock().now();
        if (of.last_at != NEVER) of.longest_gap = std::max(of.longest_gap, now - of.last_at);
        of.last_at = now;
        of.sequences.push_back(message.sequence);
        of.members.insert(member);
        ++seen_count;
    }
    bool is_balanced() const {
        const std::size_t share = PARTITIONS / owned.size();
        return std::all_of(owned.begin(), owned.end(), [&](const auto& partitions) {
            return partitions.size() == share || partitions.size() == share + 1;
        });
    }
    Duration longest_gap(const std::set<PartitionIndex>& partitions, bool is_in) const {
        Duration longest;
        for (const auto& [partition, of] : seen) {
            if (partitions.contains(partition) == is_in)
                longest = std::max(longest, of.longest_gap);
        }
        return longest;
    }

    sim::SimNode& machine = world.add_node("clients");
    std::vector<std::set<PartitionIndex>> owned;  // of each member, as the library told
    std::map<PartitionIndex, Seen> seen;
    std::size_t assigned_count = 0;
    std::size_t revoked_count = 0;
    std::uint64_t published_count = 0;
    std::uint64_t seen_count = 0;
    bool is_stopping = false;
    bool is_published = false;
};

// covers REB-08, REB-10
TEST_F(GroupRebalance, moves_a_tenth_to_the_tenth_member_and_nobody_else_waits) {
    create_topic();
    for (int i = 0; i < 9; ++i)
        add_member();
    ASSERT_TRUE(run_until([this] { return is_balanced(); }, seconds(20)));
    publish_steadily();
    world.run_for(seconds(2));
    for (auto& [partition, of] : seen)
        of.longest_gap = {};
    const std::size_t assigned_before = assigned_count;
    const std::size_t revoked_before = revoked_count;
    const std::uint64_t seen_before = seen_count;

    add_member();
    ASSERT_TRUE(run_until([this] { return owned[9].size() == PARTITIONS / 10; }, seconds(20)));
    const std::set<PartitionIndex> moved = owned[9];
    EXPECT_GT(seen_count, seen_before) << "the rebalance took no time";
    world.run_for(seconds(2));
    std::printf("moved %zu; longest gap: %lld ms of those, %lld ms of the others\n", moved.size(),
                static_cast<long long>(longest_gap(moved, true).to_ms()),
                static_cast<long long>(longest_gap(moved, false).to_ms()));
    EXPECT_EQ(assigned_count - assigned_before, 12u);
    EXPECT_EQ(revoked_count - revoked_before, 12u);
    EXPECT_LE(longest_gap(moved, false), SPACING + TOLERANCE);
    // They wait until the old owner is done with what it has in hand.
    EXPECT_LE(longest_gap(moved, true), HANDLING + SPACING + TOLERANCE);

    is_stopping = true;
    ASSERT_TRUE(
        run_until([this] { return is_published && seen_count >= published_count; }, seconds(20)));
    world.run_for(seconds(2));
    // Each message once, in order, the moved ones with two members.
    EXPECT_EQ(seen_count, published_count);
    ASSERT_EQ(seen.size(), PARTITIONS);
    for (const auto& [partition, of] : seen) {
        EXPECT_EQ(of.members.size(), moved.contains(partition) ? 2u : 1u);
        for (std::size_t i = 0; i < of.sequences.size(); ++i)
            ASSERT_EQ(of.sequences[i], Sequence(i + 1)) << "partition " << partition.value;
    }
}

}  // namespace
}  // namespace mortar::group_rebalance_test
