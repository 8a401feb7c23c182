// A broker with listen_ws in a simulated world: browsers publish like any client, and what is no such client gets its answer,
// harms nobody and leaves nothing behind.
#include "core/web/websocket.h"

#include <array>

#include "core/broker.h"
#include "core/fiber/group.h"
#include "core/session/limits.h"
#include "core/web/message_stream.h"
#include "core/wire/codec.h"
#include "tests/unit/io-sim/sim_fixture.h"
#include "tests/unit/produce/fakes.h"
#include "tests/unit/web/browser.h"

namespace mortar::web::websocket_test {
namespace {

using testing::Answer;
using testing::Browser;
using testing::LAST;
using testing::NO_ERROR;
using testing::Received;

ByteVector frame_of(const auto& message) {
    ByteVector frame;
    wire::encode(frame, message);
    return frame;
}
ByteVector joined(const ByteVector& a, const ByteVector& b) {
    ByteVector all = a;
    all.insert(all.end(), b.begin(), b.end());
    return all;
}
ByteVector pub_frame(std::uint64_t seq, std::string_view value) {
    wire::Pub pub;
    pub.topic_id = TopicId(1);
    pub.producer_id = ProducerId(77);
    pub.producer_seq = ProducerSeq(seq);
    pub.value = as_byte_span(value);
    return frame_of(pub);
}
Answer answer_of(const Received& message) {
    EXPECT_EQ(message.opcode, testing::BINARY);
    if (message.opcode != testing::BINARY) return {};
    EXPECT_EQ(load_be<std::uint32_t>(message.payload.data()), message.payload.size() - 4);
    return testing::decode_answers(message.payload).at(0);
}

class WebSocketTest : public sim::SimFixture {
  protected:
    WebSocketTest() {
        world.set_log_sink([this](const sim::SimNode&, LogLevel, std::string_view line) {
            lines.append(line).append("\n");
        });
    }
    // Whatever the clients did: what was there before them is there, and nothing else.
    ~WebSocketTest() override {
        if (broker == nullptr) return;
        world.run_for(seconds(60));
        EXPECT_EQ(broker->node_status().connection_count, 0u);
        EXPECT_EQ(node.scheduler().fiber_count(), fiber_count);
        EXPECT_EQ(world.network().open_handles(node), handle_count);
        node.kill();
    }
    void start(std::vector<std::string> origins = Config{}.ws_origins) {
        BrokerOptions options;
        options.config = dev_config();
        options.config.ws_origins = std::move(origins);
        options.is_dev = true;
        broker = std::make_unique<Broker>(node.env(), std::move(options));
        node.scheduler().spawn("test.broker", [this](Fiber& fiber) {
            const Result<void> ended = broker->run(fiber);
            EXPECT_TRUE(ended.ok()) << ended.error().to_string();
        });
        world.run_for(seconds(5));
        ASSERT_TRUE(broker->is_ready());
        // A topic has fibers and files of its own, from its first message on.
        for (const ByteVector& frame :
             {frame_of(wire::Declare{"orders", 1, 0}), pub_frame(1, "first")}) {
            run_on(node, [this, &frame](Fiber& fiber) {
                const std::unique_ptr<Conn> conn =
                    node.net().connect(fiber, "127.0.0.1:7188", NEVER).value();
                const ByteVector connect = frame_of(wire::Connect{});
                const ByteSpan parts[] = {connect, frame};
                EXPECT_TRUE(conn->write(fiber, parts, NEVER).ok());
                conn->shutdown_write();
                EXPECT_TRUE(read_all(fiber, *conn).second.ok());
            });
        }
        ASSERT_TRUE(broker->topic("orders").has_value());
        world.run_for(seconds(5));
        fiber_count = node.scheduler().fiber_count();
        handle_count = world.network().open_handles(node);
    }
    Browser browse(Fiber& fiber) { return Browser(fiber, node.net(), node.clock()); }
    Browser connected(Fiber& fiber) {
        Browser browser = browse(fiber);
        browser.open(fiber);
        EXPECT_EQ(ask(fiber, browser, frame_of(wire::Connect{})).code, NO_ERROR);
        return browser;
    }
    static Answer ask(Fiber& fiber, Browser& browser, const ByteVector& frame) {
        browser.send(fiber, frame);
        return answer_of(browser.read(fiber));
    }
    Duration time_of(const std::function<void()>& action) {
        const MonoTime before = node.clock().now();
        action();
        return node.clock().now() - before;
    }

    sim::SimNode& node = world.add_node("broker");
    std::unique_ptr<Broker> broker;
    std::size_t fiber_count = 0;
    std::size_t handle_count = 0;
    std::string lines;
};

TEST_F(WebSocketTest, a_browser_publishes_like_any_client) {
    start();
    run_on(node, [this](Fiber& fiber) {
        Browser browser = connected(fiber);
        EXPECT_EQ(ask(fiber, browser, pub_frame(2, "hello")).pub.sequence, Sequence(2));
        // Pipelined; each answer is a message of its own.
        for (std::uint64_t seq = 3; seq <= 200; ++seq)
            browser.send(fiber, pub_frame(seq, "more"));
        for (std::uint64_t seq = 3; seq <= 200; ++seq)
            EXPECT_EQ(answer_of(browser.read(fiber)).pub.sequence, Sequence(seq));
        // In fragments, with a PING between them.
        const ByteVector frame = pub_frame(201, std::string(100'000, 'x'));
        browser.send(fiber, ByteSpan(frame).first(2), {testing::BINARY});
        browser.send(fiber, as_byte_span("are you there"), {LAST | testing::PING});
        const Received pong = browser.read(fiber);
        EXPECT_EQ(pong.opcode, testing::PONG);
        EXPECT_EQ(as_string_view(pong.payload), "are you there");
        browser.send(fiber, ByteSpan(frame).subspan(2, 70'000), {testing::CONTINUATION});
        browser.send(fiber, ByteSpan(frame).subspan(70'002), {LAST});
        EXPECT_EQ(answer_of(browser.read(fiber)).pub.sequence, Sequence(201));
        browser.send(fiber, {}, {LAST | testing::CLOSE});
        EXPECT_EQ(browser.read(fiber).close_code(), 1000);
        EXPECT_TRUE(browser.is_closed(fiber));
    });
}

TEST_F(WebSocketTest, refuses_what_is_no_handshake) {
    start();
    run_on(node, [this](Fiber& fiber) {
        const std::string good = Browser::handshake();
        const auto without = [&good](const std::string& name) {
            const std::size_t at = good.find(name);
            return good.substr(0, at) + good.substr(good.find("\r\n", at) + 2);
        };
        const std::pair<std::string, int> cases[] = {
            {good, 101},
            {Browser::handshake(""), 101},
            {Browser::handshake("http://example.org"), 403},
            {Browser::handshake("null"), 403},
            {Browser::handshake("http://localhost\r\nOrigin: http://localhost"), 403},
            {Browser::handshake("http://localhost", "8"), 426},
            {without("Sec-WebSocket-Key"), 400},
            {without("Sec-WebSocket-Version"), 400},
            {without("Connection"), 400},
            {without("Upgrade"), 200},
            {"POST" + good.substr(3), 405},
            {"HEAD" + good.substr(3), 200},
            {"GET /nothing HTTP/1.1\r\n\r\n", 404},
            {"nonsense\r\n\r\n", 400},
            {good.substr(0, good.size() - 2) + "X: " + std::string(20'000, 'a') + "\r\n\r\n", 431},
            // Who speaks before the answer has not read it.
            {good + "x", 400},
        };
        for (const auto& [request, status] : cases) {
            Browser browser = browse(fiber);
            EXPECT_EQ(browser.status_of(fiber, request), status) << request.substr(0, 300);
            if (status == 101) continue;
            browser.rest(fiber);
            EXPECT_TRUE(browser.has_ended()) << status;
        }
    });
    EXPECT_NE(lines.find("websocket_origin_refused"), std::string::npos);
    EXPECT_NE(lines.find("http://example.org"), std::string::npos);
}

TEST_F(WebSocketTest, an_empty_list_of_origins_refuses_all) {
    start({});
    run_on(node, [this](Fiber& fiber) {
        for (const char* origin : {"http://localhost", ""})
            EXPECT_EQ(browse(fiber).status_of(fiber, Browser::handshake(origin)), 403);
    });
}

// Any page can make a browser send this: it must not count as frames of a client.
TEST_F(WebSocketTest, the_body_of_a_request_is_never_executed) {
    start();
    run_on(node, [this](Fiber& fiber) {
        const ByteVector frames =
            joined(frame_of(wire::Connect{}), frame_of(wire::Declare{"planted", 1, 0}));
        for (const std::string& head :
             {std::string("POST / HTTP/1.1\r\nContent-Length: 1000\r\n\r\n"),
              Browser::handshake("http://example.org"), Browser::handshake()}) {
            Browser browser = browse(fiber);
            browser.say(
                fiber,
                joined(ByteVector(as_byte_span(head).begin(), as_byte_span(head).end()), frames));
            browser.answer(fiber);
            browser.say(fiber, frames);
            browser.rest(fiber);
        }
    });
    EXPECT_FALSE(broker->topic("planted").has_value());
}

TEST_F(WebSocketTest, a_slow_head_has_10_seconds) {
    start();
    run_on(node, [this](Fiber& fiber) {
        Browser browser = browse(fiber);
        const std::string request = Browser::handshake();
        const Duration taken = time_of([&] {
            for (std::size_t i = 0; i < 6; ++i) {
                browser.say(fiber, request.substr(i, 1));
                ASSERT_TRUE(
                    fiber.scheduler().sleep_until(fiber, node.clock().now() + seconds(1)).ok());
            }
            EXPECT_TRUE(browser.answer(fiber).starts_with("HTTP/1.1 408 "));
        });
        EXPECT_GE(taken, milliseconds(9990));
        EXPECT_LT(taken, seconds(11));
        Browser silent = browse(fiber);
        EXPECT_LT(time_of([&] { silent.rest(fiber); }), seconds(12));
    });
}

TEST_F(WebSocketTest, ends_with_a_code_that_says_why) {
    start();
    run_on(node, [this](Fiber& fiber) {
        const ByteVector ping = frame_of(wire::Ping{});
        const auto code_after = [&](ByteSpan payload, const testing::WebFrame& how) {
            Browser browser = connected(fiber);
            browser.send(fiber, payload, how);
            const int code = browser.read(fiber).close_code();
            EXPECT_TRUE(browser.is_closed(fiber));
            return code;
        };
        EXPECT_EQ(code_after(ping, {LAST | testing::TEXT}), 1003);
        EXPECT_EQ(code_after(ping, {LAST | testing::BINARY, false}), 1002);
        EXPECT_EQ(code_after({}, {LAST | testing::BINARY, true, MESSAGE_BYTES_MAX + 1}), 1009);
        // Also in the middle of one of our frames.
        Browser browser = connected(fiber);
        browser.send(fiber, ByteSpan(ping).first(3), {testing::BINARY});
        browser.send(fiber, ping, {LAST | testing::TEXT});
        EXPECT_EQ(browser.read(fiber).close_code(), 1003);
    });
}

TEST_F(WebSocketTest, ends_with_1008_behind_an_err_that_closes) {
    start();
    run_on(node, [this](Fiber& fiber) {
        const ByteVector ping = frame_of(wire::Ping{});
        const std::pair<ByteVector, ErrorCode> cases[] = {
            {joined(ping, ping), ErrorCode::BAD_LENGTH},
            {ByteVector(ping.begin(), ping.end() - 1), ErrorCode::BAD_LENGTH},
            {{}, ErrorCode::BAD_LENGTH},
            {ByteVector(4), ErrorCode::BAD_LENGTH},
            {frame_of(wire::Connect{}), ErrorCode::MALFORMED_PAYLOAD},
        };
        for (const auto& [payload, code] : cases) {
            Browser browser = connected(fiber);
            EXPECT_EQ(ask(fiber, browser, payload).code, code) << payload.size();
            EXPECT_EQ(browser.read(fiber).close_code(), 1008) << payload.size();
            EXPECT_TRUE(browser.is_closed(fiber));
        }
        Browser early = browse(fiber);
        early.open(fiber);
        const ByteVector large(wire::PRE_CONNECT_FRAME_LEN_MAX + 5);
        ByteVector frame = large;
        store_be(frame.data(), static_cast<std::uint32_t>(frame.size() - 4));
        EXPECT_EQ(ask(fiber, early, frame).code, ErrorCode::BAD_LENGTH);
        EXPECT_EQ(early.read(fiber).close_code(), 1008);
    });
}

TEST_F(WebSocketTest, has_the_time_limits_of_any_client) {
    start();
    run_on(node, [this](Fiber& fiber) {
        const ByteVector message = testing::web_frame(pub_frame(1, "x"));
        // Half a header, a header alone, half a frame.
        for (const std::size_t size : {std::size_t{1}, std::size_t{6}, std::size_t{20}}) {
            Browser browser = connected(fiber);
            browser.say(fiber, ByteSpan(message).first(size));
            const Duration taken = time_of([&] { browser.rest(fiber); });
            EXPECT_GE(taken, seconds(10)) << size;
            EXPECT_LT(taken, seconds(12)) << size;
        }
        Browser silent = connected(fiber);
        EXPECT_GE(time_of([&] { silent.rest(fiber); }), seconds(44));
        Browser stranger = browse(fiber);
        stranger.open(fiber);
        EXPECT_EQ(answer_of(stranger.read(fiber)).code, ErrorCode::AUTH_TIMEOUT);
        EXPECT_EQ(stranger.read(fiber).close_code(), 1008);
    });
}

TEST_F(WebSocketTest, says_goodbye_when_the_node_stops) {
    start();
    run_on(node, [this](Fiber& fiber) {
        Browser browser = connected(fiber);
        Browser greeting = browse(fiber);
        greeting.say(fiber, "GET /");
        ASSERT_TRUE(fiber.scheduler().sleep_until(fiber, node.clock().now() + seconds(1)).ok());
        broker->stop();
        EXPECT_EQ(browser.read(fiber).close_code(), 1001);
        EXPECT_EQ(greeting.rest(fiber), "");
    });
    world.run_for(seconds(10));
    broker.reset();
}

// The listener alone, between two fibers of ours.
class WebSocketConnTest : public sim::SimFixture {
  protected:
    std::unique_ptr<Conn> accept(Fiber& fiber) { return listener.accept(fiber).value(); }
    sim::SimNode& node = world.add_node("node");
    Env env = node.env();
    const std::vector<std::string> origins = Config{}.ws_origins;
    WebSocketListener listener{{env.clock, env.log, origins},
                               env.net.listen("127.0.0.1:7191").value()};
};

TEST_F(WebSocketConnTest, a_node_that_is_full_says_so_in_http) {
    run_on(node, [this](Fiber& fiber) {
        Browser browser(fiber, env.net, env.clock);
        const std::unique_ptr<Conn> conn = accept(fiber);
        const ByteVector frame = frame_of(wire::Ping{});
        const ByteSpan parts[] = {frame};
        EXPECT_TRUE(conn->write(fiber, parts, NEVER).ok());
        conn->close();
        EXPECT_TRUE(browser.answer(fiber).starts_with("HTTP/1.1 503 "));
    });
}

// A control frame never stands inside a message, however slowly that leaves.
TEST_F(WebSocketConnTest, a_ping_is_answered_behind_the_message_under_way) {
    run_on(node, [this](Fiber& fiber) {
        Browser browser(fiber, env.net, env.clock);
        const std::unique_ptr<Conn> conn = accept(fiber);
        Group fibers(env.scheduler);
        fibers.spawn("test.read", [&](Fiber& own) {
            std::array<std::byte, 100> into;
            while (conn->read(own, into, NEVER).ok() && !own.is_cancelled()) {
            }
        });
        browser.open(fiber);
        constexpr std::size_t VALUE_BYTES = 3u << 20;  // more than is on the wire at a time
        bool is_written = false;
        fibers.spawn("test.write", [&](Fiber& own) {
            const ByteVector frame = pub_frame(1, std::string(VALUE_BYTES, 'v'));
            // In two calls, as a session does.
            for (const ByteSpan part : {ByteSpan(frame).first(1000), ByteSpan(frame).subspan(1000)})
                EXPECT_TRUE(conn->write(own, {&part, 1}, NEVER).ok());
            is_written = true;
        });
        ASSERT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + seconds(1)).ok());
        browser.send(fiber, as_byte_span("hi"), {LAST | testing::PING});
        ASSERT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + seconds(1)).ok());
        EXPECT_FALSE(is_written);
        EXPECT_GT(browser.read(fiber).payload.size(), VALUE_BYTES);
        EXPECT_EQ(browser.read(fiber).opcode, testing::PONG);
        fibers.cancel_and_join(fiber);
    });
}

// What came in time and was met late still counts, unless there is no end to it.
TEST_F(WebSocketConnTest, control_frames_without_end_buy_no_time) {
    run_on(node, [this](Fiber& fiber) {
        for (const int pong_count : {10, 100}) {
            Browser browser(fiber, env.net, env.clock);
            const std::unique_ptr<Conn> conn = accept(fiber);
            std::array<std::byte, 11> into;  // one PING
            Group fibers(env.scheduler);
            fibers.spawn("test.greet",
                         [&](Fiber& own) { EXPECT_TRUE(conn->read(own, into, NEVER).ok()); });
            browser.open(fiber);
            browser.send(fiber, frame_of(wire::Ping{}));
            ASSERT_TRUE(fibers.join(fiber).ok());
            const MonoTime deadline = env.clock.now() + seconds(1);
            for (int i = 0; i < pong_count; ++i)
                browser.send(fiber, {}, {LAST | testing::PONG});
            browser.send(fiber, frame_of(wire::Ping{}));
            ASSERT_TRUE(env.scheduler.sleep_until(fiber, deadline + seconds(1)).ok());
            EXPECT_EQ(conn->read(fiber, into, deadline).is(ErrorCode::TIMED_OUT), pong_count > 16);
        }
    });
}

}  // namespace
}  // namespace mortar::web::websocket_test
