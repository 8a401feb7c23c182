// The bridge between a simulated MQTT broker and three whole brokers, while everything dies in turn.
#include "core/mqtt/bridge.h"

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <memory>
#include <set>

#include "core/fiber/deadline.h"
#include "core/mqtt/bridge_pages.h"
#include "tests/unit/mqtt/bridge_world.h"

namespace mortar::mqtt::bridge_test {
namespace {

class MqttBridgeWorlds : public MqttBridge, public ::testing::WithParamInterface<std::uint64_t> {
  protected:
    MqttBridgeWorlds() : MqttBridge(GetParam()) {}
};

TEST_P(MqttBridgeWorlds, loses_nothing_either_way_while_everything_dies_in_turn) {
    constexpr int COUNT = 800;
    constexpr int ROOMS = 7;
    SessionOptions options;
    options.addresses = {"mqtt:1883"};
    options.client_id = "device";
    options.clean_session = false;
    std::set<std::string> commands;                          // that a device got
    std::set<std::string> temperatures;                      // that a consumer got, with their keys
    std::map<std::pair<PartitionIndex, Sequence>, int> log;  // where they lie
    const auto session = std::make_unique<Session>(
        client::client_env(user->env()), options, [&](const Received& message) {
            commands.insert(std::string(message.topic) + " " + std::string(message.payload));
        });
    Session& device = *session;
    client::Producer producer(client::client_env(user->env()), link_options("producer"));
    client::ConsumerOptions consumer_options;
    consumer_options.topic = "temperatures";
    consumer_options.group = "test";
    client::Consumer consumer(client::client_env(user->env()), link_options("consumer"),
                              consumer_options);

    int published_count = 0;
    spawn([&](Fiber& fiber) {
        device.start();
        producer.start();
        ASSERT_TRUE(device.subscribe(fiber, "devices/#", 1).ok());
        // Messages count from when the bridge has subscribed.
        while (state.sessions["bridge"].filters.empty())
            (void)fiber.scheduler().sleep_until(
                fiber, deadline_after(user->env().clock, milliseconds(50)));
        const MonoTime patience = deadline_after(user->env().clock, seconds(200));
        ASSERT_TRUE(client::create_topic(fiber, client::client_env(user->env()), producer.link(),
                                         "temperatures", 0, patience)
                        .ok());
        ASSERT_TRUE(client::create_topic(fiber, client::client_env(user->env()), producer.link(),
                                         "commands", 0, patience)
                        .ok());
        consumer.start();
        for (int i = 0; i < COUNT; ++i) {
            const std::string number = std::to_string(i);
            ASSERT_TRUE(device
                            .publish_async("sensors/" + std::to_string(i % ROOMS) + "/temp", number,
                                           1, false, nullptr)
                            .ok());
            ASSERT_TRUE(
                producer.publish_async(fiber, "commands", std::to_string(i % 5), number, nullptr)
                    .ok());
            (void)fiber.scheduler().sleep_until(
                fiber, deadline_after(user->env().clock, milliseconds(50)));
            ++published_count;
        }
    });
    spawn([&](Fiber& fiber) {
        while (true) {
            Result<client::Message> message = consumer.next(fiber);
            if (!message.ok()) return;
            temperatures.insert(message->key + " " + message->value);
            log[{message->partition, message->sequence}] = std::stoi(message->value);
            consumer.ack(*message);
        }
    });
    Rng rng = world.stream("test");
    const auto at = [&](int second, std::function<void()> event) {
        world.after(seconds(second) + milliseconds(rng.between(0, 999)), std::move(event));
    };
    at(5, [this] { restart_leader(); });
    at(9, [this] { restart_mqtt(); });
    at(13, [this] { restart_bridge(false); });
    at(16, [this, &rng] { reset_bridge(rng); });
    at(19, [this] { restart_leader(); });
    // The bridge reaches the cluster, and not the MQTT broker; then the other way round. Each time it dies with what it holds.
    at(22, [this] { cut_bridge_from(*mqtt); });
    at(24, [this] { restart_bridge(true); });
    at(33, [this] {
        for (const sim::SimNode* node : nodes)
            cut_bridge_from(*node);
    });
    at(35, [this] { restart_bridge(true); });
    const auto is_complete = [&] {
        return published_count == COUNT && temperatures.size() == COUNT && commands.size() == COUNT;
    };
    EXPECT_TRUE(run_until(is_complete, seconds(240)))
        << published_count << " published, in " << temperatures.size() << ", out "
        << commands.size() << "; " << bridge->status().trouble;
    for (int i = 0; i < COUNT; ++i) {
        EXPECT_EQ(temperatures.count(std::to_string(i % ROOMS) + " " + std::to_string(i)), 1U) << i;
        EXPECT_EQ(commands.count("devices/" + std::to_string(i % 5) + "/cmd " + std::to_string(i)),
                  1U)
            << i;
    }
    // Of each key in the order in which the device published; what comes again changes nothing.
    std::array<int, ROOMS> next{};
    for (const auto& [place, number] : log) {
        int& expected = next.at(static_cast<std::size_t>(number % ROOMS));
        EXPECT_LE(number / ROOMS, expected) << "partition " << place.first.value;
        if (number / ROOMS == expected) ++expected;
    }
    for (sim::SimNode* node : {mqtt, machine, user})
        node->kill();
}

INSTANTIATE_TEST_SUITE_P(Seeds, MqttBridgeWorlds, ::testing::Range<std::uint64_t>(1, 6));

TEST_F(MqttBridge, a_key_that_makes_no_topic_is_a_dead_letter) {
    client::Producer producer(client::client_env(user->env()), link_options("producer"));
    spawn([&](Fiber& fiber) {
        producer.start();
        const MonoTime patience = deadline_after(user->env().clock, seconds(30));
        (void)client::create_topic(fiber, client::client_env(user->env()), producer.link(),
                                   "commands", 0, patience);
        for (const char* key :
             {"a/+", "\n", "\u0085", "\uffff", "\ufdd0", "\U0001fffe", "\u00fc\ufffd"})
            (void)producer.publish(fiber, "commands", key, "x");
        (void)producer.publish(fiber, "commands", std::string(199, '/'), "x");
    });
    EXPECT_TRUE(run_until([&] { return bridge->status().out_rejected == 7; }, seconds(60)));
    world.run_for(seconds(5));
    EXPECT_EQ(bridge->status().out_rejected, 7U);
    EXPECT_EQ(bridge->status().out_published, 1U);
    EXPECT_EQ(bridge->status().trouble, "");
    user->kill();
}

TEST(MqttBridgePages, say_what_is_wrong_and_count) {
    const auto ask = [](const BridgeStatus& status, std::string target,
                        std::string method = "GET") {
        HttpRequest request;
        request.method = std::move(method);
        request.target = std::move(target);
        return answer_bridge(status, request);
    };
    BridgeStatus status;
    status.is_mqtt_connected = status.is_cluster_connected = true;
    status.in_stored = 7;
    EXPECT_EQ(ask(status, "/healthz").status, HTTP_OK);
    EXPECT_NE(ask(status, "/metrics").body.find("\nmqtt_bridge_in_stored_total 7\n"),
              std::string::npos);
    EXPECT_EQ(ask(status, "/metrics", "POST").status, HTTP_METHOD_NOT_ALLOWED);
    EXPECT_EQ(ask(status, "/").status, HTTP_NOT_FOUND);
    status.trouble = "cannot create topic a: no";
    EXPECT_EQ(ask(status, "/healthz").status, HTTP_UNAVAILABLE);
    EXPECT_EQ(ask(status, "/healthz").body,
              R"({"status":"stuck","reason":"cannot create topic a: no"})");
    status.trouble.clear();
    status.is_mqtt_connected = false;
    EXPECT_EQ(ask(status, "/healthz").body,
              R"({"status":"stuck","reason":"no connection to the MQTT broker"})");
}

TEST(MqttBridgeConfig, is_strict_and_says_where) {
    ASSERT_TRUE(parse_bridge_config(CONFIG).ok());
    const auto with = [](std::string_view from, std::string_view to) {
        std::string text(CONFIG);
        text.replace(text.find(from), from.size(), to);
        const auto parsed = parse_bridge_config(text);
        return parsed.ok() ? std::string() : parsed.error().detail;
    };
    EXPECT_EQ(with("client_id", "clientid"), "mqtt.client_id is missing");
    EXPECT_EQ(with("\"keepalive_s\"", "\"keepalive\""),
              "unknown key: mqtt.keepalive; there are addresses, client_id, user, password_file, "
              "keepalive_s, tls, ca_file, packet_bytes_max, response_timeout_s, watch_drops");
    EXPECT_EQ(
        with(R"(sensors/+/temp", "topic": "temperatures)", R"(devices/#", "topic": "commands)"),
        "the rules out[0] -> in[0] -> out[0] bring messages back to commands for ever; publish to "
        "an "
        "mqtt_topic that the filter does not match");
    EXPECT_EQ(with("sensors/+/temp", "devices/#"), "");
    EXPECT_EQ(
        with(R"("out": [)", R"("out": [{"topic": "a", "group": "devices", "mqtt_topic": "a"},)"),
        "out[1].group: each rule needs a group of its own");
    EXPECT_EQ(
        with("sensors/+/temp", "sensors/+x"),
        "in[0].filter: 'sensors/+x' is no MQTT filter: + and # stand for whole levels, # last");
    EXPECT_EQ(with("{2}", "{0}"),
              "in[0].key: unknown {0}; there are {topic} and the levels {1}, {2} ..");
    EXPECT_EQ(with("\"temperatures\"", "\"sensor data\""),
              "in[0].topic: bad topic name: it holds a space or a control character");
    EXPECT_EQ(with("{key}/cmd", "{key/cmd"), "out[0].mqtt_topic: a { without its }");
    EXPECT_EQ(with("{key}/cmd", "#"),
              "out[0].mqtt_topic: 'devices/#' is no MQTT topic: it has no + and #");
    EXPECT_EQ(with("mqtt:1883", "mqtt:port"),
              "mqtt.addresses must be an array of host:port, at least one");
    EXPECT_EQ(with("[\"mqtt:1883\"]", "[]"),
              "mqtt.addresses must be an array of host:port, at least one");
    EXPECT_EQ(with("\"keepalive_s\": 5", "\"keepalive_s\": 70000"),
              "mqtt.keepalive_s must be a whole number 0..65535");
    EXPECT_EQ(with("\"in\"", "\"listen_admin\": \"x\", \"in\""), "listen_admin must be host:port");
    EXPECT_EQ(with("\"keepalive_s\": 5", "\"ca_file\": \"x\""), "mqtt.ca_file needs \"tls\": true");
}

TEST(MqttBridgeConfig, templates) {
    EXPECT_EQ(fill_key("{topic}", "a/b/c"), "a/b/c");
    EXPECT_EQ(fill_key("x-{3}-{1}-{9}", "a/b/c"), "x-c-a-");
    EXPECT_EQ(fill_key("{topic}", std::string(254, 'a') + "\u00fc/b"), std::string(254, 'a'));
    EXPECT_EQ(without_share("$share/g/a/#"), "a/#");
    EXPECT_EQ(without_share("a/$share"), "a/$share");
    EXPECT_EQ(fill_mqtt_topic("m/{topic}/{partition}/{key}", "t", 3, "k/l"), "m/t/3/k/l");
}

}  // namespace
}  // namespace mortar::mqtt::bridge_test
