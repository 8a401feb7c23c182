// The bridge with an MQTT broker that forgets state, drops acknowledgements or refuses messages, and with long outages.
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "core/mqtt/bridge_pages.h"
#include "tests/unit/mqtt/bridge_world.h"

namespace mortar::mqtt::bridge_test {
namespace {

using Texts = std::vector<std::string>;
constexpr const char* SENSOR = "sensors/1/temp";

Texts numbered(const std::string& prefix, int count) {
    Texts texts;
    for (int i = 0; i < count; ++i)
        texts.push_back(prefix + std::to_string(i));
    return texts;
}

bool always(const std::string&, const std::string&) {
    return true;
}

bool has_dot(const std::string& topic, const std::string&) {
    return topic.find('.') != std::string::npos;
}

class MqttBridgeFaults : public MqttBridge {
  protected:
    explicit MqttBridgeFaults(std::uint64_t seed = 1, std::uint16_t format = STORAGE_FORMAT_MAX)
        : MqttBridge(seed, format),
          producer(client::client_env(user->env()), link_options("producer")) {
        spawn([this](Fiber& fiber) {
            producer.start();
            for (const char* topic : {"temperatures", "commands"}) {
                EXPECT_TRUE(client::create_topic(fiber, client::client_env(user->env()),
                                                 producer.link(), topic, 0, NEVER)
                                .ok());
            }
            collect("temperatures", stored);
            collect("commands.dlq", dead_letters);
        });
        EXPECT_TRUE(run_until([this] { return !consumers.empty() && is_healthy(); }, seconds(30)));
    }
    ~MqttBridgeFaults() override {
        for (sim::SimNode* node : {mqtt, machine, user})
            if (node->alive()) node->kill();
    }

    using Records = std::map<std::pair<PartitionIndex, Sequence>, client::Message>;
    void collect(const std::string& topic, Records& records) {
        client::ConsumerOptions options;
        options.topic = topic;
        options.group = "test-" + std::to_string(consumers.size());
        client::Consumer& consumer =
            consumers.emplace_back(client::client_env(user->env()), link_options(topic), options);
        spawn([&consumer, &records](Fiber& fiber) {
            consumer.start();
            for (auto message = consumer.next(fiber); message.ok();
                 message = consumer.next(fiber)) {
                records[{message->partition, message->sequence}] = *message;
                consumer.ack(*message);
            }
        });
    }
    void produce(std::vector<client::Outgoing> messages) {
        spawn([this, messages = std::move(messages)](Fiber& fiber) {
            for (const client::Outgoing& message : messages)
                EXPECT_TRUE(producer.send_async(fiber, "commands", message, nullptr).ok());
        });
    }
    void produce(const std::string& key, const Texts& values) {
        std::vector<client::Outgoing> messages;
        for (const std::string& value : values)
            messages.push_back({key, value});
        produce(std::move(messages));
    }
    void publish(const Texts& payloads) {
        for (const std::string& payload : payloads)
            state.publish(SENSOR, payload);
    }
    void reconfigure() {
        restart_bridge(false);
        EXPECT_TRUE(run_until([this] { return is_healthy(); }, seconds(30)));
    }
    Texts stored_values() const {
        Texts values;
        for (const auto& [position, message] : stored)
            values.push_back(message.value);
        return values;
    }
    Texts commands() const {
        Texts payloads;
        for (const auto& [topic, payload] : state.accepted)
            if (topic.starts_with("devices/")) payloads.push_back(payload);
        return payloads;
    }
    HttpAnswer get(const std::string& target) {
        HttpRequest request;
        request.method = "GET";
        request.target = target;
        return answer_bridge(bridge->status(), request);
    }
    bool is_healthy() { return get("/healthz").status == HTTP_OK; }
    bool is_stalled(const std::string& rule) {
        return get("/metrics").body.find("\nmqtt_bridge_rule_stalled{rule=\"" + rule + "\"} 1\n") !=
               std::string::npos;
    }
    // Waits for the condition, and then long enough for surplus copies to show.
    bool settles(const std::function<bool()>& condition, Duration limit = seconds(60)) {
        const bool is_met = run_until([&] { return condition() && is_healthy(); }, limit);
        world.run_for(seconds(2));
        return is_met;
    }
    void stop_cluster() {
        for (std::size_t i = 0; i < testing::NODES; ++i)
            kill(i);
    }
    void start_cluster() {
        for (std::size_t i = 0; i < testing::NODES; ++i)
            restart(i);
    }
    void stop_mqtt() {
        mqtt->kill();
        broker.reset();
    }
    void resume_mqtt() {
        mqtt->restart();
        start_mqtt();
    }
    void reconnect_mqtt() {
        const std::size_t before = state.connect_count;
        restart_mqtt();
        EXPECT_TRUE(run_until([&] { return state.connect_count > before; }, seconds(30)));
        world.run_for(seconds(1));
    }

    // The broker returns from an older save, and the first transmission of the new messages is lost.
    void reuse_packet_ids(const Texts& before, const Texts& after) {
        const auto saved = state.sessions;
        stop_cluster();
        publish(before);
        world.run_for(seconds(1));
        stop_mqtt();
        state.sessions = saved;
        start_cluster();
        ASSERT_TRUE(run_until([&] { return stored.size() == before.size(); }, seconds(60)));
        publish(after);
        state.withholds_connack = true;
        resume_mqtt();
        ASSERT_TRUE(
            run_until([this] { return state.sessions["bridge"].undelivered.back().packet_id != 0; },
                      seconds(30)));
        state.withholds_connack = false;
        EXPECT_TRUE(settles([this] { return state.sessions["bridge"].undelivered.empty(); }));
    }

    client::Producer producer;
    std::deque<client::Consumer> consumers;
    Records stored;
    Records dead_letters;
};

TEST_F(MqttBridgeFaults, stores_new_messages_that_reuse_packet_ids) {
    reuse_packet_ids(numbered("old", 10), numbered("new", 10));
    const Texts values = stored_values();
    ASSERT_EQ(values.size(), 20U);
    EXPECT_EQ(Texts(values.begin() + 10, values.end()), numbered("new", 10));
}

TEST_F(MqttBridgeFaults, stores_equal_messages_that_reuse_packet_ids) {
    reuse_packet_ids(Texts(10, "21.5"), Texts(10, "21.5"));
    EXPECT_EQ(stored.size(), 20U);
}

TEST_F(MqttBridgeFaults, subscribes_although_the_session_is_present) {
    state.sessions.clear();
    state.withholds_connack = true;
    reconnect_mqtt();
    state.withholds_connack = false;
    ASSERT_TRUE(run_until([this] { return is_healthy(); }, seconds(30)));
    publish(numbered("", 10));
    EXPECT_TRUE(settles([this] { return stored.size() == 10; }));
}

TEST_F(MqttBridgeFaults, a_reconnect_does_not_store_retained_messages_again) {
    state.publish(SENSOR, "20", true);
    reconnect_mqtt();
    state.publish(SENSOR, "not retained");
    reconnect_mqtt();
    state.retained[SENSOR] = "21";
    reconnect_mqtt();
    reconnect_mqtt();
    EXPECT_TRUE(settles([this] { return state.sessions["bridge"].undelivered.empty(); }));
    EXPECT_EQ(stored_values(), (Texts{"20", "not retained", "21"}));

    config.in[0].retained = false;
    reconfigure();
    state.publish(SENSOR, "22", true);
    EXPECT_TRUE(settles([this] { return stored.size() == 4; }));
    EXPECT_EQ(stored_values().back(), "22");
    EXPECT_EQ(bridge->status().in_retained_skipped, 1U);
}

TEST_F(MqttBridgeFaults, a_cluster_outage_does_not_multiply_resent_messages) {
    state.in_flight_max = 1024;
    state.resend_after = seconds(30);
    stop_cluster();
    publish(numbered("", 600));
    world.run_for(seconds(65));
    EXPECT_TRUE(is_stalled("in[0]"));
    reconnect_mqtt();
    reconnect_mqtt();
    start_cluster();
    EXPECT_TRUE(settles([this] { return stored.size() >= 600; }));
    EXPECT_EQ(stored_values(), numbered("", 600));
    EXPECT_FALSE(is_stalled("in[0]"));
}

TEST_F(MqttBridgeFaults, subscribes_once_to_nested_filters) {
    state.copies_per_filter = true;
    config.in.push_back({"sensors/#", "temperatures"});
    reconfigure();
    // The session still has the narrow filter of the first configuration.
    EXPECT_TRUE(
        settles([this] { return state.sessions["bridge"].filters.size() == 1; }, seconds(70)));
    reconnect_mqtt();
    publish({"once"});
    EXPECT_TRUE(settles([this] { return !stored.empty(); }));
    ASSERT_EQ(stored.size(), 1U);
    EXPECT_EQ(stored.begin()->second.key, "1");
}

TEST_F(MqttBridgeFaults, a_narrow_filter_works_while_the_wide_one_is_refused) {
    config.in.push_back({"sensors/#", "temperatures"});
    state.refused_filters = {"sensors/#"};
    state.sessions["bridge"].filters.clear();
    restart_bridge(false);
    world.run_for(seconds(3));
    publish({"a"});
    EXPECT_TRUE(run_until([this] { return stored.size() == 1; }, seconds(10)));
    EXPECT_FALSE(is_healthy());
}

TEST_F(MqttBridgeFaults, stores_a_message_whose_topic_is_not_utf8) {
    state.publish("sensors/\xff/temp", "odd");
    EXPECT_TRUE(settles([this] { return stored.size() == 1; }));
}

TEST_F(MqttBridgeFaults, a_dropped_puback_shows_as_a_stall_and_is_retried) {
    state.withholds_puback = always;
    produce("a", {"1"});
    ASSERT_TRUE(run_until([this] { return !commands().empty(); }, seconds(10)));
    state.withholds_puback = nullptr;
    produce("a", {"2"});
    world.run_for(seconds(12));
    EXPECT_FALSE(is_healthy());
    EXPECT_TRUE(is_stalled("out[0]"));
    EXPECT_FALSE(is_stalled("in[0]"));
    EXPECT_EQ(count_lines("bridge_stalled"), 1U);
    EXPECT_TRUE(settles([this] { return bridge->status().out_published == 2; }, seconds(15)));
    EXPECT_EQ(count_lines("bridge_resumed"), 1U);
    EXPECT_TRUE(dead_letters.empty());
}

TEST_F(MqttBridgeFaults, a_message_that_makes_the_broker_hang_up_is_a_dead_letter) {
    state.hangs_up_on = has_dot;
    produce({{"10.0.0.7", "on"}, {"b", "next"}});
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 1; }, seconds(20)));
    EXPECT_EQ(commands(), Texts{"next"});
    EXPECT_EQ(count_lines("devices/10.0.0.7/cmd"), 1U);
    // With nothing behind it, too.
    produce("10.0.0.8", {"alone"});
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 2; }, seconds(20)));
}

TEST_F(MqttBridgeFaults, many_refused_messages_do_not_stop_the_others) {
    state.hangs_up_on = has_dot;
    produce("10.0.0.7", numbered("bad", 20));
    produce("b", numbered("good", 5));
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 20; }, seconds(40)));
    EXPECT_EQ(bridge->status().out_published, 5U);
}

TEST_F(MqttBridgeFaults, oversized_messages_do_not_stop_their_topic) {
    state.hangs_up_on = [](const std::string&, const std::string& payload) {
        return payload.size() > 5000;
    };
    produce("a", {std::string(6000, 'x'), std::string(7000, 'x'), "1", "2"});
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 2; }, seconds(30)));
    EXPECT_EQ(commands(), (Texts{"1", "2"}));
}

TEST_F(MqttBridgeFaults, a_message_that_the_broker_ignores_is_a_dead_letter) {
    config.response_timeout_s = 2;
    reconfigure();
    state.ignores = has_dot;
    produce("10.0.0.7", {"on"});
    world.run_for(seconds(30));
    EXPECT_TRUE(dead_letters.empty());  // so far it may be an outage
    produce("b", {"next"});
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 1; }, seconds(20)));
    EXPECT_EQ(commands(), Texts{"next"});
}

TEST_F(MqttBridgeFaults, a_broker_that_hangs_up_on_everything_makes_no_dead_letters) {
    state.hangs_up_on = always;
    produce("a", numbered("a", 3));
    produce("b", numbered("b", 3));
    world.run_for(seconds(45));
    EXPECT_FALSE(is_healthy());
    state.hangs_up_on = nullptr;
    EXPECT_TRUE(settles([this] { return commands().size() == 6; }));
    EXPECT_TRUE(dead_letters.empty());
}

TEST_F(MqttBridgeFaults, restarts_during_an_mqtt_outage_make_no_dead_letters) {
    stop_mqtt();
    produce("a", numbered("", 10));
    for (int round = 0; round < 6; ++round) {
        world.run_for(seconds(35));  // longer than any retry delay
        restart_bridge(false);
    }
    resume_mqtt();
    EXPECT_TRUE(settles([this] { return commands().size() >= 10; }, seconds(15)));
    EXPECT_EQ(commands(), numbered("", 10));
    EXPECT_TRUE(dead_letters.empty());
}

TEST_F(MqttBridgeFaults, messages_taken_before_an_mqtt_outage_go_out_once) {
    state.ignores = always;
    produce("a", numbered("", 10));
    world.run_for(seconds(1));
    stop_mqtt();
    state.ignores = nullptr;
    world.run_for(seconds(120));
    resume_mqtt();
    EXPECT_TRUE(settles([this] { return commands().size() >= 10; }, seconds(5)));
    EXPECT_EQ(commands(), numbered("", 10));
}

TEST_F(MqttBridgeFaults, a_cluster_outage_does_not_multiply_outbound_messages) {
    config.response_timeout_s = 60;
    reconfigure();
    state.ignores = always;
    produce("a", numbered("", 10));
    world.run_for(seconds(1));
    stop_cluster();
    start_cluster();
    ASSERT_TRUE(run_until([this] { return bridge->status().out_received == 20; }, seconds(50)));
    state.ignores = nullptr;
    EXPECT_TRUE(settles([this] { return commands().size() >= 10; }, seconds(70)));
    EXPECT_EQ(commands(), numbered("", 10));
}

TEST_F(MqttBridgeFaults, a_key_that_closes_a_loop_is_a_dead_letter) {
    config.in = {{"devices/echo/#", "commands", "{2}"}};
    reconfigure();
    produce({{"echo", "round"}, {"lamp", "on"}});
    EXPECT_TRUE(settles([this] { return dead_letters.size() == 1; }));
    EXPECT_EQ(commands(), Texts{"on"});
    EXPECT_EQ(bridge->status().out_looping, 1U);
    EXPECT_EQ(count_lines("bridge_loop"), 1U);
}

TEST_F(MqttBridgeFaults, carries_headers_both_ways) {
    config.in[0].headers = true;
    config.out[0].mqtt_topic = "devices/{header:device}";
    config.out[0].envelope = true;
    state.retained[SENSOR] = "21.5";
    reconfigure();
    produce({{"k", "no header"}, {"k", "on", {{"device", "lamp"}, {"trace", "\xff"}}}});
    EXPECT_TRUE(settles([this] { return stored.size() == 1 && dead_letters.size() == 1; }));
    ASSERT_EQ(stored.size(), 1U);
    EXPECT_EQ(stored.begin()->second.headers,
              (std::vector<wire::Header>{
                  {"mqtt_topic", SENSOR}, {"mqtt_qos", "1"}, {"mqtt_retain", "true"}}));
    ASSERT_EQ(state.accepted.size(), 1U);
    const auto& [topic, payload] = state.accepted.front();
    EXPECT_EQ(topic, "devices/lamp");
    EXPECT_TRUE(payload.starts_with(R"({"key":"k","timestamp_unix_ms":1)")) << payload;
    EXPECT_TRUE(payload.ends_with(R"(,"headers":[{"name":"device","value":"lamp"},)"
                                  R"({"name":"trace","value_hex":"ff"}],"value":"on"})"))
        << payload;
}

class MqttBridgeFormat1 : public MqttBridgeFaults {
  protected:
    MqttBridgeFormat1() : MqttBridgeFaults(1, 1) {}
};

TEST_F(MqttBridgeFormat1, messages_with_headers_wait_unacknowledged) {
    config.in[0].headers = true;
    reconfigure();
    publish(numbered("", 5));
    world.run_for(seconds(5));
    EXPECT_NE(get("/healthz").body.find("UPGRADE_REQUIRED"), std::string::npos);
    EXPECT_TRUE(state.acknowledged.empty());
    spawn([this](Fiber& fiber) {
        wire::Manage raise;
        raise.action = wire::ManageAction::RAISE_FORMAT;
        EXPECT_TRUE(client::manage(fiber, client::client_env(user->env()), producer.link(), "",
                                   raise, NEVER)
                        .ok());
    });
    EXPECT_TRUE(settles([this] { return stored.size() >= 5; }));
    EXPECT_EQ(stored_values(), numbered("", 5));
}

class MqttBridgeMixes : public MqttBridgeFaults,
                        public ::testing::WithParamInterface<std::uint64_t> {
  protected:
    static constexpr int TICKS = 240;
    static constexpr Duration TICK = milliseconds(250);
    // Longer than stall_after_s.
    static constexpr Duration HEALTHY_WAIT_MAX = seconds(15);

    MqttBridgeMixes() : MqttBridgeFaults(GetParam()), rng(world.stream("mix")) {}

    void for_a_while(const std::function<void(bool)>& set) {
        set(true);
        world.after(milliseconds(rng.between(200, 6000)), [set] { set(false); });
    }
    void for_a_while(bool& fault) {
        for_a_while([&fault](bool is_on) { fault = is_on; });
    }
    void crash_mqtt(const std::map<std::string, testing::MqttBrokerState::Session>& sessions) {
        for (const auto& message : state.sessions["bridge"].undelivered)
            owed_in.erase(message.payload);
        state.sessions = sessions;
        restart_mqtt();
    }
    void inject_fault() {
        switch (rng.below(13)) {
            case 0:
                return restart_mqtt();
            case 1:
                return crash_mqtt(saved);
            case 2:
                return crash_mqtt({});
            case 3:
                return reset_bridge(rng);
            case 4:
                return restart_leader();
            case 5:
                // Each crash counts as a failure of the messages that the bridge holds.
                if (++bridge_crashes <= 3) restart_bridge(rng.below(2) == 0);
                return;
            case 6:
                for (const sim::SimNode* node : nodes)
                    cut_bridge_from(*node);
                return;
            case 7:
                restart_mqtt();
                return for_a_while(rng.below(2) == 0 ? state.withholds_connack
                                                     : state.withholds_suback);
            case 8:
                return for_a_while(state.stops_reading);
            case 9:
                return for_a_while(
                    [this](bool is_on) { state.withholds_puback = is_on ? always : nullptr; });
            case 10:
                return for_a_while(hangs_up_on_all);
            case 11:
                // Makes the broker reuse the packet ids of messages that the bridge still holds.
                for (const sim::SimNode* node : nodes)
                    cut_bridge_from(*node);
                world.after(seconds(1), [this, sessions = state.sessions] {
                    crash_mqtt(sessions);
                    for_a_while(state.withholds_connack);
                });
                return;
            default:
                return cut_bridge_from(*mqtt);
        }
    }
    void add_traffic(int tick) {
        const std::string payload = std::to_string(tick);
        // The broker queues nothing for a session without the subscription, which counts as a stall too.
        if (!state.sessions["bridge"].filters.empty()) owed_in[payload] = world.now();
        state.publish(SENSOR, payload);
        const bool is_refused = rng.below(80) == 0;
        refused_count += is_refused ? 1 : 0;
        if (!is_refused) owed_out[payload] = world.now();
        produce(is_refused ? "10.0.0." + payload : std::to_string(tick % 3), {payload});
    }
    void check_progress() {
        for (const std::string& value : stored_values())
            owed_in.erase(value);
        for (const std::string& payload : commands())
            owed_out.erase(payload);
        if (!is_healthy()) healthy_since = world.now();
        for (const auto* owed : {&owed_in, &owed_out}) {
            for (const auto& [payload, sent_at] : *owed)
                ASSERT_LT(world.now() - std::max(sent_at, healthy_since), HEALTHY_WAIT_MAX)
                    << "message " << payload << (owed == &owed_in ? " in" : " out");
        }
        if (state.sessions["bridge"].filters.empty()) {
            ASSERT_LT(world.now() - std::max(subscribed_at, healthy_since), HEALTHY_WAIT_MAX);
        } else {
            subscribed_at = world.now();
        }
    }

    Rng rng;
    std::map<std::string, testing::MqttBrokerState::Session> saved;
    std::map<std::string, MonoTime> owed_in;
    std::map<std::string, MonoTime> owed_out;
    std::size_t refused_count = 0;
    int bridge_crashes = 0;
    bool hangs_up_on_all = false;
    MonoTime healthy_since;
    MonoTime subscribed_at;
};

TEST_P(MqttBridgeMixes, nothing_acknowledged_is_missing_and_nothing_stalls_while_healthy) {
    state.hangs_up_on = [this](const std::string& topic, const std::string& payload) {
        return hangs_up_on_all || has_dot(topic, payload);
    };
    if (rng.below(2) == 0) {
        state.in_flight_max = 1024;
        state.resend_after = seconds(3);
    }
    const auto fault_one_in = static_cast<std::uint64_t>(rng.between(6, 60));
    for (int tick = 0; tick < TICKS; ++tick) {
        if (rng.below(20) == 0) saved = state.sessions;
        add_traffic(tick);
        world.run_for(microseconds(rng.between(0, 3000)));
        if (rng.below(fault_one_in) == 0) inject_fault();
        world.run_for(TICK);
        ASSERT_NO_FATAL_FAILURE(check_progress());
    }
    const auto is_complete = [this] {
        return owed_in.empty() && owed_out.empty() && dead_letters.size() >= refused_count &&
               state.sessions["bridge"].undelivered.empty() && is_healthy();
    };
    for (int second = 0; second < 300 && !is_complete(); ++second) {
        world.run_for(seconds(1));
        ASSERT_NO_FATAL_FAILURE(check_progress());
    }
    EXPECT_TRUE(is_complete()) << owed_in.size() << " in, " << owed_out.size() << " out; "
                               << get("/healthz").body;
    EXPECT_TRUE(run_until(
        [this] {
            const Texts values = stored_values();
            const std::set<std::string> found(values.begin(), values.end());
            return std::all_of(
                state.acknowledged.begin(), state.acknowledged.end(),
                [&](const auto& message) { return found.contains(message.payload); });
        },
        seconds(30)));
    for (const auto& [position, letter] : dead_letters)
        EXPECT_TRUE(has_dot(letter.key, "")) << "a dead letter with key " << letter.key;
}

INSTANTIATE_TEST_SUITE_P(Seeds, MqttBridgeMixes, ::testing::Range<std::uint64_t>(1, 41));

}  // namespace
}  // namespace mortar::mqtt::bridge_test
