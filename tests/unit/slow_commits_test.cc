// Clients with default settings, on three brokers whose syncs take so long that metadata changes are committed one by one.
// All times are simulated.
#include <gtest/gtest.h>

#include "core/client/admin.h"
#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "core/fiber/deadline.h"
#include "tests/unit/cluster_world.h"

namespace mortar::slow_commits_test {
namespace {

constexpr int GROUP_COUNT = 8;
constexpr Duration WAIT_MAX = seconds(120);

class SlowCommits : public testing::ClusterWorld {
  protected:
    SlowCommits() {
        spawn([this](Fiber& fiber) {
            client::Link admin(env(), link());
            admin.start();
            EXPECT_TRUE(client::create_topic(fiber, env(), admin, "orders", 1, deadline()).ok());
            admin.close(fiber);
            client::Producer producer(env(), link());
            producer.start();
            EXPECT_TRUE(producer.publish(fiber, "orders", "", "value").ok());
            producer.close(fiber);
        });
        EXPECT_TRUE(all_finish());
        for (sim::SimNode* node : nodes) {
            node->disk().faults().slow_files = {
                .prefix = "metadata", .delay = milliseconds(1500), .is_of_syncs_only = true};
        }
    }
    ~SlowCommits() override { machine.kill(); }

    client::ClientEnv env() { return client::client_env(machine.env()); }
    MonoTime deadline() { return deadline_after(machine.clock(), WAIT_MAX); }
    client::LinkOptions link() {
        client::LinkOptions options;
        for (std::size_t i = 0; i < testing::NODES; ++i)
            options.addresses.push_back(name(i) + ":7188");
        options.token = testing::TOKEN;
        options.rng_name = "client" + std::to_string(++link_count);
        return options;
    }
    void spawn(std::function<void(Fiber&)> body) {
        ++running_count;
        machine.scheduler().spawn("test.client", [this, body = std::move(body)](Fiber& fiber) {
            body(fiber);
            --running_count;
        });
    }
    bool all_finish() {
        return run_until([this] { return running_count == 0; }, WAIT_MAX * 2);
    }
    // Each reads one message, which takes three metadata changes: the group, the join and the leave.
    void start_consumers() {
        for (int i = 0; i < GROUP_COUNT; ++i) {
            spawn([this, i](Fiber& fiber) {
                client::ConsumerOptions options;
                options.topic = "orders";
                options.group = "g" + std::to_string(i);
                client::Consumer consumer(env(), link(), options);
                consumer.start();
                const Result<client::Message> message = consumer.next(fiber, deadline());
                EXPECT_TRUE(message.ok()) << message.error().to_string();
                consumer.close(fiber);
            });
        }
    }

    // Each keeps one change in the queue, as retention, compaction and uploads do.
    void start_endless_changes(int count) {
        for (int i = 0; i < count; ++i) {
            machine.scheduler().spawn("test.changes", [this](Fiber& fiber) {
                client::LinkOptions options = link();
                options.addresses = {options.addresses.at(leader_of(0)->value)};
                client::Link admin(env(), options);
                admin.start();
                while (!fiber.is_cancelled())
                    (void)client::configure(fiber, env(), admin, "orders", false, {}, NEVER);
            });
        }
    }

    sim::SimNode& machine = world.add_node("clients");
    int link_count = 0;
    int running_count = 0;
};

TEST_F(SlowCommits, let_every_consumer_join_behind_endless_changes) {
    start_endless_changes(6);
    start_consumers();
    EXPECT_TRUE(all_finish());
}

TEST_F(SlowCommits, let_a_topic_be_created_and_changed_behind_other_changes) {
    start_consumers();
    spawn([this](Fiber& fiber) {
        client::Link admin(env(), link());
        admin.start();
        const auto expect_done = [](const auto& result) {
            EXPECT_TRUE(result.ok()) << result.error().to_string();
        };
        expect_done(client::create_topic(fiber, env(), admin, "new", 1, deadline()));
        expect_done(client::add_partitions(fiber, env(), admin, "new", 2, deadline()));
        expect_done(client::configure(fiber, env(), admin, "new", true, {}, deadline()));
        admin.close(fiber);
    });
    EXPECT_TRUE(all_finish());
}

}  // namespace
}  // namespace mortar::slow_commits_test
