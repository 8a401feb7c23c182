#include "core/mqtt/session.h"

#include <gtest/gtest.h>

#include <memory>
#include <set>

#include "core/fiber/deadline.h"
#include "io-sim/node.h"
#include "io-sim/stack_pool.h"
#include "tests/unit/mqtt/sim_mqtt_broker.h"

namespace mortar::mqtt::session_test {
namespace {

class MqttSession : public ::testing::Test {
  protected:
    void SetUp() override {
        broker_node = &world.add_node("mqtt");
        app = &world.add_node("app");
        start_broker();
    }
    void TearDown() override {
        for (sim::SimNode* node : {app, broker_node})
            if (node->alive()) node->kill();
    }
    void start_broker() {
        broker = std::make_unique<testing::SimMqttBroker>(broker_node->env(), state);
        broker_node->scheduler().spawn("test.mqtt", [this](Fiber& fiber) { broker->run(fiber); });
    }
    void kill_broker() {
        broker_node->kill();
        broker.reset();
    }
    void restart_broker() {
        broker_node->restart();
        start_broker();
    }
    Session& open(SessionOptions options, Session::Handler handler = nullptr) {
        options.addresses = {"mqtt:1883"};
        options.keepalive_s = 4;  // a dead machine may be silent
        session = std::make_unique<Session>(client::client_env(app->env()), std::move(options),
                                            std::move(handler));
        session->start();
        return *session;
    }
    // The body must end within a simulated minute.
    void run(const std::function<void(Fiber&)>& body) {
        bool is_done = false;
        app->scheduler().spawn("test.app", [&](Fiber& fiber) {
            body(fiber);
            is_done = true;
        });
        const MonoTime end = world.now() + seconds(60);
        while (!is_done && world.now() < end)
            world.run_for(milliseconds(10));
        ASSERT_TRUE(is_done);
    }
    MonoTime in(Duration duration) { return deadline_after(app->env().clock, duration); }
    void sleep(Fiber& fiber, Duration duration) {
        (void)fiber.scheduler().sleep_until(fiber, in(duration));
    }
    std::size_t undelivered(const std::string& client_id) {
        return state.sessions[client_id].undelivered.size();
    }

    sim::HeapStackPool stacks;
    sim::SimWorld world{7, stacks};
    sim::SimNode* broker_node = nullptr;
    sim::SimNode* app = nullptr;
    testing::MqttBrokerState state;
    std::unique_ptr<testing::SimMqttBroker> broker;
    std::unique_ptr<Session> session;
};

TEST_F(MqttSession, what_was_accepted_arrives_though_the_broker_dies_and_connections_break) {
    constexpr int COUNT = 3000;
    Rng rng = world.stream("test");
    for (int i = 1; i <= 4; ++i) {
        world.after(seconds(2 * i), [this] { kill_broker(); });
        world.after(seconds(2 * i) + milliseconds(15), [this] { restart_broker(); });
        world.after(seconds(2 * i + 1), [this, &rng] {
            for (const std::uint64_t id : world.network().connections("mqtt"))
                world.network().reset(id, rng);
        });
    }
    SessionOptions options;
    options.client_id = "pub";
    int done_count = 0;
    run([&](Fiber& fiber) {
        Session& out = open(options);
        for (int i = 0; i < COUNT; ++i) {
            ASSERT_TRUE(out.wait_for_room(fiber).ok());
            const auto done = [&done_count](const Result<void>& result) {
                done_count += result.ok() ? 1 : 0;
            };
            ASSERT_TRUE(out.publish_async("t", std::to_string(i), 1, false, done).ok());
            if (i % 20 == 0) sleep(fiber, milliseconds(70));
        }
        out.close(fiber, in(seconds(30)));
    });
    EXPECT_EQ(done_count, COUNT);
    EXPECT_GE(state.connect_count, 4U);
    EXPECT_GT(session->stats().resent, 0U);
    // Without the repetitions everything is there, in order.
    int next = 0;
    for (const auto& [topic, payload] : state.accepted)
        if (payload == std::to_string(next)) ++next;
    EXPECT_EQ(next, COUNT);
}

TEST_F(MqttSession, subscribes_again_and_gets_what_was_published_meanwhile) {
    SessionOptions options;
    options.client_id = "sub";
    options.clean_session = false;
    std::set<std::string> payloads;
    run([&](Fiber& fiber) {
        Session& in_session =
            open(options, [&](const Received& message) { payloads.emplace(message.payload); });
        ASSERT_TRUE(in_session.subscribe(fiber, "a/#", 1).ok());
        state.publish("a/b", "1");
        sleep(fiber, seconds(1));  // the simulated broker looks when something comes
        EXPECT_TRUE(in_session.publish(fiber, "other", "x", 0, false).ok());
        sleep(fiber, seconds(1));
        kill_broker();
        state.publish("a/b", "2");
        sleep(fiber, seconds(3));
        restart_broker();
        EXPECT_TRUE(in_session.wait_connected(fiber, in(seconds(20))).ok());
        sleep(fiber, seconds(1));
        // Now it forgets its sessions, as one without a disk.
        kill_broker();
        state.sessions.clear();
        restart_broker();
        sleep(fiber, seconds(20));
        EXPECT_TRUE(in_session.publish(fiber, "a/c", "3", 1, false).ok());
        sleep(fiber, seconds(1));
        in_session.close(fiber, in(seconds(1)));
    });
    EXPECT_EQ(payloads, (std::set<std::string>{"1", "2", "3"}));
}

TEST_F(MqttSession, a_message_that_comes_again_joins_the_one_that_is_worked_on) {
    SessionOptions options;
    options.client_id = "sub";
    options.clean_session = false;
    options.manual_ack = true;
    std::vector<std::uint64_t> ack_ids;
    run([&](Fiber& fiber) {
        Session& slow =
            open(options, [&](const Received& message) { ack_ids.push_back(message.ack_id); });
        ASSERT_TRUE(slow.subscribe(fiber, "a", 1).ok());
        for (const char* payload : {"1", "2", "3"})
            ASSERT_TRUE(slow.publish(fiber, "a", payload, 1, false).ok());
        sleep(fiber, seconds(1));
        ASSERT_EQ(ack_ids.size(), 3U);
        kill_broker();
        sleep(fiber, seconds(1));
        slow.ack(ack_ids[1]);  // nobody is there to hear it
        restart_broker();
        sleep(fiber, seconds(15));
        EXPECT_EQ(ack_ids.size(), 3U);
        EXPECT_EQ(slow.stats().joined, 3U);
        EXPECT_EQ(undelivered("sub"), 3U);  // PUBACKs in order: the first one waits
        slow.ack(ack_ids[0]);
        sleep(fiber, seconds(1));
        EXPECT_EQ(undelivered("sub"), 1U);
        slow.ack(ack_ids[2]);
        slow.ack(ack_ids[2]);
        sleep(fiber, seconds(1));
        EXPECT_EQ(undelivered("sub"), 0U);
        slow.close(fiber, in(seconds(1)));
    });
}

TEST_F(MqttSession, a_new_message_with_an_old_packet_id_is_handed_out) {
    SessionOptions options;
    options.client_id = "sub";
    options.clean_session = false;
    options.manual_ack = true;
    std::vector<std::string> payloads;
    std::uint64_t last_ack_id = 0;
    run([&](Fiber& fiber) {
        Session& slow = open(options, [&](const Received& message) {
            payloads.emplace_back(message.payload);
            last_ack_id = message.ack_id;
        });
        ASSERT_TRUE(slow.subscribe(fiber, "a", 1).ok());
        state.publish("a", "old");
        sleep(fiber, seconds(1));
        kill_broker();
        state.sessions["sub"].undelivered.front().payload = "new";
        restart_broker();
        const std::uint64_t old_ack_id = last_ack_id;
        sleep(fiber, seconds(15));
        slow.ack(old_ack_id);
        sleep(fiber, seconds(1));
        EXPECT_EQ(undelivered("sub"), 1U);
        slow.ack(last_ack_id);
        sleep(fiber, seconds(1));
        EXPECT_EQ(undelivered("sub"), 0U);
    });
    EXPECT_EQ(payloads, (std::vector<std::string>{"old", "new"}));
}

TEST_F(MqttSession, a_full_session_disconnects_instead_of_collecting_resent_copies) {
    state.in_flight_max = 100;
    state.resend_after = seconds(15);
    SessionOptions options;
    options.client_id = "sub";
    options.clean_session = false;
    options.manual_ack = true;
    options.unacked_bytes_max = 1000;
    std::vector<std::uint64_t> ack_ids;
    run([&](Fiber& fiber) {
        Session& slow =
            open(options, [&](const Received& message) { ack_ids.push_back(message.ack_id); });
        ASSERT_TRUE(slow.subscribe(fiber, "a", 1).ok());
        for (int i = 0; i < 40; ++i)
            state.publish("a", std::string(99, 'x'));
        sleep(fiber, seconds(35));
        EXPECT_EQ(ack_ids.size(), 10U);
        for (std::size_t acked = 0; acked < 40; sleep(fiber, milliseconds(100)))
            if (acked < ack_ids.size()) slow.ack(ack_ids[acked++]);
        sleep(fiber, seconds(2));
    });
    EXPECT_EQ(ack_ids.size(), 40U);
    EXPECT_EQ(undelivered("sub"), 0U);
}

TEST_F(MqttSession, every_response_has_a_deadline_without_a_keepalive) {
    SessionOptions options;
    options.addresses = {"mqtt:1883"};
    options.keepalive_s = 0;
    options.response_timeout = seconds(2);
    options.packet_bytes_max = 4 * UNSENT_BYTES_MAX;
    run([&](Fiber& fiber) {
        session = std::make_unique<Session>(client::client_env(app->env()), options);
        const auto expect_error = [&](std::string_view text) {
            const MonoTime end = in(seconds(4));
            while (!session->last_error() && app->env().clock.now() < end)
                sleep(fiber, milliseconds(1));
            EXPECT_EQ(session->last_error().value_or(Error()).detail, text);
        };
        state.withholds_connack = true;
        session->start();
        expect_error("mqtt:1883: no CONNACK within 2 s");
        state.withholds_connack = false;
        state.withholds_suback = true;
        EXPECT_TRUE(session->wait_connected(fiber, in(seconds(5))).ok());
        EXPECT_FALSE(session->subscribe(fiber, "a", 1, in(seconds(1))).ok());
        expect_error("mqtt:1883: no SUBACK for 'a' within 2 s");
        state.withholds_suback = false;
        state.withholds_puback = [](const std::string&, const std::string&) { return true; };
        EXPECT_TRUE(session->wait_connected(fiber, in(seconds(5))).ok());
        EXPECT_TRUE(session->publish_async("b", "x", 1, false, nullptr).ok());
        expect_error("mqtt:1883: no PUBACK for 'b' within 2 s");
        state.withholds_puback = nullptr;
        EXPECT_TRUE(session->publish(fiber, "b", "y", 1, false).ok());
        state.stops_reading = true;
        EXPECT_TRUE(
            session->publish_async("b", std::string(UNSENT_BYTES_MAX, 'x'), 0, false, nullptr)
                .ok());
        expect_error("mqtt:1883: the broker has stopped reading");
    });
}

TEST_F(MqttSession, notices_a_silent_broker_while_it_sends_qos_0) {
    state.withholds_pingresp = true;
    run([&](Fiber& fiber) {
        Session& one = open({});
        for (int i = 0; i < 12; ++i) {
            EXPECT_TRUE(one.publish_async("a", "x", 0, false, nullptr).ok());
            sleep(fiber, seconds(1));
        }
    });
    EXPECT_EQ(state.connect_count, 2U);
}

TEST_F(MqttSession, a_large_message_crosses_a_slow_link_both_ways_on_one_connection) {
    sim::PathFault slow;
    slow.bytes_per_ms = 250;
    world.network().break_path(*app, *broker_node, slow);
    world.network().break_path(*broker_node, *app, slow);
    SessionOptions options;
    options.client_id = "both";
    options.response_timeout = seconds(3);
    options.packet_bytes_max = 6 * 1024 * 1024;
    std::size_t received_bytes = 0;
    run([&](Fiber& fiber) {
        Session& one = open(
            options, [&](const Received& message) { received_bytes += message.payload.size(); });
        ASSERT_TRUE(one.subscribe(fiber, "a", 1).ok());
        EXPECT_TRUE(one.publish(fiber, "a", std::string(5 * 1024 * 1024, 'x'), 1, false).ok());
        // Its PUBACK waits behind the large message.
        EXPECT_TRUE(one.publish(fiber, "b", "x", 1, false).ok());
    });
    EXPECT_EQ(received_bytes, 5U * 1024 * 1024);
    EXPECT_EQ(state.connect_count, 1U);
}

TEST_F(MqttSession, receives_messages_beyond_its_packet_limit_when_asked_to) {
    SessionOptions options;
    options.client_id = "sub";
    options.packet_bytes_max = 100;
    options.receive_any_size = true;
    options.manual_ack = true;
    options.unacked_count_max = 1;
    std::vector<std::string> sent;
    for (const std::size_t size : {1U, 900'000U, 300'000U, 101U, 0U, 262'140U, 2U})
        sent.emplace_back(size, static_cast<char>('a' + sent.size()));
    std::vector<std::string> received;
    std::uint64_t ack_id = 0;
    run([&](Fiber& fiber) {
        Session& one = open(options, [&](const Received& message) {
            received.emplace_back(message.payload);
            ack_id = message.ack_id;
        });
        ASSERT_TRUE(one.subscribe(fiber, "a", 1).ok());
        for (const std::string& payload : sent)
            state.publish("a", payload);
        for (; undelivered("sub") > 0; sleep(fiber, seconds(1)))
            one.ack(ack_id);
    });
    EXPECT_TRUE(received == sent);
    EXPECT_EQ(state.connect_count, 1U);
}

TEST_F(MqttSession, says_why_it_is_not_connected_and_what_is_refused) {
    state.refused_filters = {"secret/#"};
    run([&](Fiber& fiber) {
        Session& one = open({});
        EXPECT_TRUE(one.subscribe(fiber, "secret/#", 1).is(ErrorCode::PERMISSION_DENIED));
        EXPECT_TRUE(one.subscribe(fiber, "a#", 1).is(ErrorCode::INVALID_ARGUMENT));
        EXPECT_TRUE(one.subscribe(fiber, "a", 2).is(ErrorCode::INVALID_ARGUMENT));
        EXPECT_TRUE(one.publish(fiber, "a/+", "x", 1, false).is(ErrorCode::INVALID_ARGUMENT));
        EXPECT_TRUE(one.publish(fiber, "a", "x", 2, false).is(ErrorCode::INVALID_ARGUMENT));
        for (const char* topic : {"a\tb", "a\x7f", "a\u0085"})
            EXPECT_TRUE(one.publish(fiber, topic, "x", 1, false).is(ErrorCode::INVALID_ARGUMENT));
        EXPECT_TRUE(one.publish(fiber, "\u00fc\u0100", "x", 1, false).ok());
        kill_broker();
        sleep(fiber, seconds(10));
        const Result<void> waited = one.wait_connected(fiber, in(seconds(2)));
        ASSERT_TRUE(waited.is(ErrorCode::CONNECTION_REFUSED));
        EXPECT_NE(waited.error().detail.find("mqtt:1883"), std::string::npos);
        EXPECT_TRUE(
            one.publish(fiber, "a", "x", 1, false, in(seconds(1))).is(ErrorCode::TIMED_OUT));
        one.close(fiber, in(seconds(1)));
        EXPECT_TRUE(one.publish(fiber, "a", "x", 1, false).is(ErrorCode::CONNECTION_CLOSED));
    });
}

TEST_F(MqttSession, a_subscription_that_is_refused_after_a_reconnect_is_tried_until_it_is_granted) {
    SessionOptions options;
    options.client_id = "sub";
    int received_count = 0;
    run([&](Fiber& fiber) {
        Session& one = open(options, [&](const Received&) { ++received_count; });
        ASSERT_TRUE(one.subscribe(fiber, "a", 1).ok());
        kill_broker();
        state.refused_filters = {"a"};
        restart_broker();
        sleep(fiber, seconds(15));
        ASSERT_TRUE(one.last_error());
        EXPECT_NE(one.last_error()->detail.find("refuses the subscription to 'a'"),
                  std::string::npos);
        state.refused_filters.clear();
        sleep(fiber, seconds(20));
        EXPECT_TRUE(one.publish(fiber, "a", "x", 1, false).ok());
        sleep(fiber, seconds(1));
        EXPECT_EQ(received_count, 1);
        one.close(fiber, in(seconds(1)));
    });
}

TEST_F(MqttSession, buffers_no_more_bytes_than_it_may) {
    SessionOptions options;
    options.buffered_bytes_max = 1000;
    run([&](Fiber& fiber) {
        Session& one = open(options);
        const std::string payload(600, 'x');
        ASSERT_TRUE(one.publish_async("a", payload, 1, false, nullptr).ok());
        ASSERT_TRUE(one.publish_async("a", payload, 1, false, nullptr).ok());
        EXPECT_TRUE(
            one.publish_async("a", payload, 1, false, nullptr).is(ErrorCode::LIMIT_REACHED));
        ASSERT_TRUE(one.wait_for_room(fiber, in(seconds(10))).ok());
        EXPECT_TRUE(one.publish_async("a", payload, 1, false, nullptr).ok());
        one.close(fiber, in(seconds(5)));
    });
    EXPECT_EQ(state.accepted.size(), 3U);
}

TEST_F(MqttSession, a_large_message_of_qos_0_leaves_before_the_goodbye) {
    SessionOptions options;
    options.packet_bytes_max = 4 * UNSENT_BYTES_MAX;
    run([&](Fiber& fiber) {
        Session& one = open(options);
        ASSERT_TRUE(one.wait_connected(fiber, in(seconds(5))).ok());
        ASSERT_TRUE(
            one.publish_async("a", std::string(3 * UNSENT_BYTES_MAX, 'x'), 0, false, nullptr).ok());
        one.close(fiber, in(seconds(30)));
        sleep(fiber, seconds(1));
    });
    ASSERT_EQ(state.accepted.size(), 1U);
    EXPECT_EQ(state.accepted.front().second.size(), 3 * UNSENT_BYTES_MAX);
}

TEST_F(MqttSession, sends_what_it_accepted_and_takes_no_more) {
    SessionOptions options;
    options.buffered_count_max = 1;
    run([&](Fiber& fiber) {
        Session& one = open(options);
        ASSERT_TRUE(one.publish_async("a", "1", 1, false, nullptr).ok());
        one.accept_no_more();
        EXPECT_TRUE(one.wait_for_room(fiber).ok());
        EXPECT_TRUE(
            one.publish_async("a", "2", 1, false, nullptr).is(ErrorCode::CONNECTION_CLOSED));
        one.close(fiber, in(seconds(5)));
    });
    EXPECT_EQ(state.accepted.size(), 1U);
}

TEST_F(MqttSession, notices_a_broker_that_is_silent) {
    SessionOptions options;
    run([&](Fiber& fiber) {
        Session& quiet = open(options);
        ASSERT_TRUE(quiet.wait_connected(fiber, in(seconds(5))).ok());
        sleep(fiber, seconds(20));
        EXPECT_EQ(state.connect_count, 1U);  // pings kept it
        for (const std::uint64_t id : world.network().connections("mqtt"))
            world.network().silence(id);
        sleep(fiber, seconds(9));
        EXPECT_EQ(state.connect_count, 2U);
        EXPECT_TRUE(quiet.is_connected());
        quiet.close(fiber, in(seconds(1)));
    });
}

}  // namespace
}  // namespace mortar::mqtt::session_test
