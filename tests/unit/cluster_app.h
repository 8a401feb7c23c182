// ClusterApp: an application that uses the client library against three whole brokers.
#pragma once

#include "core/client/producer.h"
#include "core/client/queries.h"
#include "tests/unit/cluster_world.h"

namespace mortar::testing {

class ClusterApp : public ClusterWorld {
  protected:
    using Message = client::Message;
    using Values = std::vector<std::string>;

    explicit ClusterApp(std::uint16_t format = STORAGE_FORMAT_MAX) : ClusterWorld(1, format) {}
    ~ClusterApp() override {
        if (app.alive()) app.kill();
    }

    client::LinkOptions link_options(const std::string& name) const {
        return {{"n0:7188,n1:7188,n2:7188"}, std::string(TOKEN), name};
    }
    // Runs the body with a producer and the topic "t".
    void run(std::uint16_t partition_count, const std::function<void()>& body) {
        bool is_done = false;
        app.scheduler().spawn("app", [&](Fiber& own) {
            fiber = &own;
            if (!std::exchange(is_started, true)) producer.start();
            topic_id =
                client::create_topic(own, env, link(), "t", partition_count, NEVER)->topic_id;
            body();
            is_done = true;
        });
        EXPECT_TRUE(run_until([&] { return is_done; }, seconds(300)));
    }
    client::Link& link() { return producer.link(); }
    client::QueryContext context() { return {env, link(), env.clock.now() + seconds(30)}; }
    void pause(Duration time) {
        EXPECT_TRUE(env.scheduler.sleep_until(*fiber, env.clock.now() + time).ok());
    }

    Result<void> send(client::Outgoing message) {
        Result<void> outcome;
        MORTAR_TRY(producer.send_async(*fiber, "t", std::move(message),
                                       [&](const Result<client::Published>& result) {
                                           if (!result.ok()) outcome = result.error();
                                       }));
        MORTAR_TRY(producer.flush(*fiber));
        return outcome;
    }
    void publish(const Values& values) {
        for (const std::string& value : values)
            EXPECT_TRUE(send({"", value}).ok());
    }
    std::vector<Message> read_all(const client::StartPoint& start, std::string_view topic = "t") {
        client::Reader reader =
            client::Reader::open(*fiber, context(), topic, start, false).value();
        std::vector<Message> messages;
        while (!reader.is_at_end()) {
            const std::vector<Message> more = reader.read(*fiber, context(), {}).value();
            messages.insert(messages.end(), more.begin(), more.end());
        }
        return messages;
    }
    Values read_values(const client::StartPoint& start) {
        Values values;
        for (const Message& message : read_all(start))
            values.push_back(message.value);
        return values;
    }
    // Joins the group, gives every message that comes to the handler, and leaves.
    void consume(const std::function<void(client::Consumer&, const Message&)>& handler,
                 std::uint8_t wire_version = wire::WIRE_VERSION_MAX) {
        client::LinkOptions options = link_options("consumer" + std::to_string(++consumer_count));
        options.wire_version = wire_version;
        client::Consumer consumer(env, options, {"t", "g"});
        consumer.start();
        while (true) {
            const Result<Message> message = consumer.next(*fiber, env.clock.now() + seconds(5));
            if (!message.ok()) break;
            handler(consumer, *message);
        }
        consumer.close(*fiber);
    }
    Values consume_values() {
        Values values;
        consume([&](client::Consumer& consumer, const Message& message) {
            values.push_back(message.value);
            consumer.ack(message);
        });
        return values;
    }
    // A node cannot be killed or restarted from a fiber.
    void outside(const std::function<void()>& action) {
        world.at(world.now(), action);
        pause(milliseconds(1));
    }
    std::size_t fail_over() {
        const std::size_t leader = leader_of(NODES - 1).value_or(NodeId()).value;
        outside([this, leader] { kill(leader); });
        return leader;
    }

    sim::SimNode& app = world.add_node("app");
    client::ClientEnv env = client::client_env(app.env());
    client::Producer producer{env, link_options("producer")};
    Fiber* fiber = nullptr;
    TopicId topic_id;
    int consumer_count = 0;
    bool is_started = false;
};

}  // namespace mortar::testing
