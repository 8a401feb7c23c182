#include "core/mqtt/client.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace client_test {
namespace {

using Bytes = std::vector<std::uint8_t>;
constexpr std::uint64_t NEVER_MS = UINT64_MAX;

MqttBytes text(const char* value) {
    return {value, std::strlen(value)};
}

// A client, and a broker that says and takes what the test wants.
struct Line {
    explicit Line(bool manual_puback = false, std::size_t buffer_bytes = 256)
        : receive_buffer(buffer_bytes), send_buffer(buffer_bytes) {
        MqttOptions options{};
        options.transport = {this, send, receive, close};
        options.on_packet = on_packet;
        options.context = this;
        options.receive_buffer = receive_buffer.data();
        options.receive_buffer_bytes = receive_buffer.size();
        options.send_buffer = send_buffer.data();
        options.send_buffer_bytes = send_buffer.size();
        options.manual_puback = manual_puback;
        mqtt_client_init(&client, &options);
    }

    static std::ptrdiff_t send(void* context, const std::uint8_t* bytes, std::size_t size) {
        Line& line = *static_cast<Line*>(context);
        if (line.is_broken) return -1;
        size = std::min(size, line.takes);
        line.takes -= size;
        line.sent.insert(line.sent.end(), bytes, bytes + size);
        return static_cast<std::ptrdiff_t>(size);
    }
    static std::ptrdiff_t receive(void* context, std::uint8_t* bytes, std::size_t size) {
        Line& line = *static_cast<Line*>(context);
        size = std::min({size, line.incoming.size(), line.gives_at_once});
        if (size == 0) return line.is_broken ? -1 : 0;
        std::copy_n(line.incoming.begin(), size, bytes);
        line.incoming.erase(line.incoming.begin(),
                            line.incoming.begin() + static_cast<std::ptrdiff_t>(size));
        return static_cast<std::ptrdiff_t>(size);
    }
    static void close(void* context) { ++static_cast<Line*>(context)->closed_count; }
    static void on_packet(void* context, const MqttPacket* packet) {
        Line& line = *static_cast<Line*>(context);
        line.types.push_back(packet->type);
        if (packet->type == MQTT_PUBLISH) line.packet_ids.push_back(packet->publish.packet_id);
        if (line.then) line.then();
    }

    MqttResult connect(std::uint64_t now_ms, std::uint16_t keepalive_s = 60,
                       bool clean_session = true) {
        const MqttConnect hello{text("c"), nullptr, nullptr, nullptr, keepalive_s, clean_session};
        return mqtt_client_connect(&client, &hello, now_ms);
    }
    void open(std::uint64_t now_ms = 0, std::uint16_t keepalive_s = 60) {
        ASSERT_EQ(connect(now_ms, keepalive_s), MQTT_OK);
        ASSERT_EQ(hears({0x20, 2, 0, 0}, now_ms), MQTT_OK);
        ASSERT_EQ(client.state, MQTT_CONNECTED);
        sent.clear();
        types.clear();
    }
    MqttResult hears(const Bytes& bytes, std::uint64_t now_ms = 0) {
        incoming.insert(incoming.end(), bytes.begin(), bytes.end());
        return mqtt_client_process(&client, now_ms);
    }
    MqttResult publishes(const char* payload, std::uint64_t now_ms = 0) {
        const MqttPublish message{text("t"), text(payload), 0, 0, false, false};
        return mqtt_client_publish(&client, &message, now_ms);
    }
    Bytes take_sent() { return std::exchange(sent, {}); }

    MqttClient client;
    Bytes receive_buffer;
    Bytes send_buffer;
    Bytes incoming;
    Bytes sent;
    std::size_t takes = 1'000'000;
    std::size_t gives_at_once = 1'000'000;
    bool is_broken = false;
    int closed_count = 0;
    std::vector<MqttType> types;
    std::vector<std::uint16_t> packet_ids;
    std::function<void()> then;
};

Bytes publish_1(std::uint8_t packet_id, bool dup = false) {
    return {static_cast<std::uint8_t>(dup ? 0x3A : 0x32), 5, 0, 1, 't', 0, packet_id};
}

TEST(MqttClient, cuts_a_payload_that_is_too_large_when_asked_to_and_reads_on) {
    for (const std::size_t gives_at_once : {7U, 64U, 1000U}) {
        Line line(false, 64);
        line.client.options.cut_payloads = true;
        line.gives_at_once = gives_at_once;
        line.open();
        Bytes large = {0x32, 0xAC, 0x02, 0, 1, 't', 0, 2};  // a remaining length of 300
        large.resize(303, 0xFF);
        line.incoming = publish_1(1);
        line.incoming.insert(line.incoming.end(), large.begin(), large.end());
        ASSERT_EQ(line.hears(publish_1(3)), MQTT_OK);
        EXPECT_EQ(line.packet_ids, (std::vector<std::uint16_t>{1, 2, 3}));
        EXPECT_EQ(line.sent, (Bytes{0x40, 2, 0, 1, 0x40, 2, 0, 2, 0x40, 2, 0, 3}));
        EXPECT_EQ(line.hears({0x90, 0xAC, 0x02}), MQTT_BUFSIZE);
    }
}

TEST(MqttClient, connects_and_hands_out_the_connack) {
    Line line;
    EXPECT_EQ(line.client.state, MQTT_DISCONNECTED);
    EXPECT_EQ(mqtt_client_process(&line.client, 0), MQTT_NOT_CONNECTED);
    ASSERT_EQ(line.connect(0), MQTT_OK);
    EXPECT_EQ(line.client.state, MQTT_CONNECTING);
    EXPECT_EQ(line.sent[0], 0x10);
    EXPECT_EQ(line.publishes("early"), MQTT_NOT_CONNECTED);
    EXPECT_EQ(line.connect(0), MQTT_PROTOCOL);
    ASSERT_EQ(line.hears({0x20, 2, 0, 0}), MQTT_OK);
    EXPECT_EQ(line.types, std::vector<MqttType>{MQTT_CONNACK});
    EXPECT_EQ(line.publishes("now"), MQTT_OK);
}

TEST(MqttClient, a_refusal_keeps_its_reason) {
    Line line;
    ASSERT_EQ(line.connect(0), MQTT_OK);
    line.is_broken = true;  // the broker closes behind its answer
    EXPECT_EQ(line.hears({0x20, 2, 0, 4}), MQTT_CONNECT_REFUSED);
    EXPECT_EQ(line.client.return_code, 4);
    EXPECT_EQ(line.client.state, MQTT_ERROR);
    EXPECT_EQ(line.closed_count, 1);
    EXPECT_EQ(mqtt_client_process(&line.client, 0), MQTT_CONNECT_REFUSED);
    EXPECT_EQ(line.closed_count, 1);
    line.is_broken = false;
    line.open();
}

// What the decoder lets pass and the standard forbids.
TEST(MqttClient, a_broker_that_breaks_a_rule_is_left) {
    const std::vector<std::pair<const char*, Bytes>> answers = {
        {"a return code that does not exist", {0x20, 2, 0, 6}},
        {"a session for a clean one", {0x20, 2, 1, 0}},
        {"something before the CONNACK", {0xD0, 0}},
    };
    for (const auto& [what, bytes] : answers) {
        Line line;
        ASSERT_EQ(line.connect(0), MQTT_OK);
        EXPECT_EQ(line.hears(bytes), MQTT_PROTOCOL) << what;
        EXPECT_EQ(line.closed_count, 1) << what;
    }
    const std::vector<std::pair<const char*, Bytes>> later = {
        {"a second CONNACK", {0x20, 2, 0, 0}},
        {"packet id 0", {0x32, 5, 0, 1, 't', 0, 0}},
        {"a PUBACK for packet id 0", {0x40, 2, 0, 0}},
        {"a wildcard in a topic", {0x30, 3, 0, 1, '+'}},
        {"QoS 2", {0x34, 5, 0, 1, 't', 0, 1}},
        {"PUBREC", {0x50, 2, 0, 1}},
        {"PUBREL", {0x62, 2, 0, 1}},
        {"PUBCOMP", {0x70, 2, 0, 1}},
        {"a SUBACK that nobody asked for", {0x90, 3, 0, 9, 0}},
        {"a SUBACK with a code too many", {0x90, 4, 0, 7, 0, 0}},
        {"a SUBACK without codes", {0x90, 2, 0, 7}},
        {"a SUBACK with an unknown code", {0x90, 3, 0, 7, 3}},
        {"an UNSUBACK for a SUBSCRIBE", {0xB0, 2, 0, 7}},
    };
    for (const auto& [what, bytes] : later) {
        Line line;
        line.open();
        const MqttSubscription to{text("t"), 1};
        ASSERT_EQ(mqtt_client_subscribe(&line.client, 7, &to, 1, 0), MQTT_OK);
        EXPECT_EQ(line.hears(bytes), MQTT_PROTOCOL) << what;
        EXPECT_EQ(line.client.state, MQTT_ERROR) << what;
        EXPECT_TRUE(line.types.empty()) << what;
    }
}

TEST(MqttClient, subscribes_and_unsubscribes) {
    Line line;
    line.open();
    const MqttSubscription to[] = {{text("a"), 1}, {text("b"), 0}};
    ASSERT_EQ(mqtt_client_subscribe(&line.client, 7, to, 2, 0), MQTT_OK);
    EXPECT_EQ(mqtt_client_subscribe(&line.client, 7, to, 2, 0), MQTT_PROTOCOL);
    ASSERT_EQ(line.hears({0x90, 4, 0, 7, 1, 0x80}), MQTT_OK);
    const MqttBytes from = text("a");
    ASSERT_EQ(mqtt_client_unsubscribe(&line.client, 7, &from, 1, 0), MQTT_OK);
    ASSERT_EQ(line.hears({0xB0, 2, 0, 7}), MQTT_OK);
    EXPECT_EQ(line.types, (std::vector<MqttType>{MQTT_SUBACK, MQTT_UNSUBACK}));
    for (std::uint16_t id = 1; id <= MQTT_REQUESTS_MAX; ++id)
        ASSERT_EQ(mqtt_client_subscribe(&line.client, id, to, 1, 0), MQTT_OK);
    EXPECT_EQ(mqtt_client_subscribe(&line.client, 99, to, 1, 0), MQTT_BUFSIZE);
}

TEST(MqttClient, acknowledges_by_itself_after_the_message_was_handed_out) {
    Line line;
    line.open();
    line.then = [&] { EXPECT_TRUE(line.sent.empty()); };
    ASSERT_EQ(line.hears({0x32, 5, 0, 1, 't', 0, 3, 0x30, 3, 0, 1, 't'}), MQTT_OK);
    EXPECT_EQ(line.packet_ids, (std::vector<std::uint16_t>{3, 0}));
    EXPECT_EQ(line.take_sent(), (Bytes{0x40, 2, 0, 3}));
}

TEST(MqttClient, pubacks_leave_in_the_order_of_arrival) {
    Line line(true);
    line.open();
    for (const std::uint8_t id : Bytes{5, 9, 2})
        ASSERT_EQ(line.hears(publish_1(id)), MQTT_OK);
    EXPECT_TRUE(line.sent.empty());
    EXPECT_EQ(mqtt_client_puback(&line.client, 2, 0), MQTT_OK);
    EXPECT_EQ(mqtt_client_puback(&line.client, 9, 0), MQTT_OK);
    EXPECT_TRUE(line.sent.empty());
    EXPECT_EQ(mqtt_client_puback(&line.client, 9, 0), MQTT_PROTOCOL);
    EXPECT_EQ(mqtt_client_puback(&line.client, 1, 0), MQTT_PROTOCOL);
    EXPECT_EQ(mqtt_client_puback(&line.client, 5, 0), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0x40, 2, 0, 5, 0x40, 2, 0, 9, 0x40, 2, 0, 2}));
}

TEST(MqttClient, a_repeated_message_joins_the_one_that_waits) {
    Line line(true);
    line.open();
    ASSERT_EQ(line.hears(publish_1(5)), MQTT_OK);
    ASSERT_EQ(line.hears(publish_1(5, true)), MQTT_OK);
    EXPECT_EQ(line.packet_ids.size(), 1U);
    EXPECT_EQ(mqtt_client_puback(&line.client, 5, 0), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0x40, 2, 0, 5}));
    ASSERT_EQ(line.hears(publish_1(5)), MQTT_OK);  // free again
    EXPECT_EQ(line.hears(publish_1(5)), MQTT_PROTOCOL);
}

TEST(MqttClient, reads_no_more_while_too_many_wait_for_their_puback) {
    Line line(true);
    line.open(0, 10);
    for (int id = 1; id <= MQTT_RECEIVED_MAX; ++id) {
        Bytes message = publish_1(static_cast<std::uint8_t>(id));
        message[5] = static_cast<std::uint8_t>(id >> 8);
        ASSERT_EQ(line.hears(message), MQTT_OK);
    }
    // PINGREQ goes, its answer stands behind a message that has no place: that is not the broker's fault.
    ASSERT_EQ(mqtt_client_process(&line.client, 8'000), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0xC0, 0}));
    ASSERT_EQ(line.hears({0x32, 5, 0, 1, 't', 9, 9, 0xD0, 0}, 9'000), MQTT_OK);
    ASSERT_EQ(mqtt_client_process(&line.client, 60'000), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0xC0, 0}));  // or the broker would give this client up
    EXPECT_EQ(line.packet_ids.size(), std::size_t{MQTT_RECEIVED_MAX});
    EXPECT_GT(mqtt_client_next_deadline(&line.client, 60'000), 60'000U);
    ASSERT_EQ(mqtt_client_puback(&line.client, 1, 60'000), MQTT_OK);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 60'000),
              60'000U);  // no byte will come to say so
    ASSERT_EQ(mqtt_client_process(&line.client, 60'000), MQTT_OK);
    EXPECT_EQ(line.packet_ids.back(), 0x0909);
    EXPECT_FALSE(line.client.is_pinging);
}

TEST(MqttClient, pings_after_three_quarters_of_silence_and_gives_up_after_a_whole) {
    Line line;
    line.open(1'000, 40);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 1'000), 31'000U);
    ASSERT_EQ(line.publishes("x", 11'000), MQTT_OK);  // counts as a sign of life
    line.take_sent();
    ASSERT_EQ(mqtt_client_process(&line.client, 40'999), MQTT_OK);
    EXPECT_TRUE(line.sent.empty());
    ASSERT_EQ(mqtt_client_process(&line.client, 41'000), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0xC0, 0}));
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 41'000), 81'000U);
    ASSERT_EQ(line.hears({0xD0, 0}, 90'000), MQTT_OK);  // it came in time, and is read late
    EXPECT_EQ(line.take_sent(), (Bytes{0xC0, 0}));
    EXPECT_EQ(mqtt_client_process(&line.client, 129'999), MQTT_OK);
    EXPECT_EQ(mqtt_client_process(&line.client, 130'000), MQTT_KEEPALIVE_TIMEOUT);
    EXPECT_EQ(line.closed_count, 1);
}

TEST(MqttClient, waits_for_the_connack_one_keepalive_or_thirty_seconds) {
    for (const auto& [keepalive_s, limit_ms] : {std::pair{20, 20'000U}, std::pair{0, 30'000U}}) {
        Line line;
        ASSERT_EQ(line.connect(500, static_cast<std::uint16_t>(keepalive_s)), MQTT_OK);
        EXPECT_EQ(mqtt_client_next_deadline(&line.client, 500), 500 + limit_ms);
        EXPECT_EQ(mqtt_client_process(&line.client, 499 + limit_ms), MQTT_OK);
        EXPECT_EQ(mqtt_client_process(&line.client, 500 + limit_ms), MQTT_CONNECT_TIMEOUT);
    }
}

TEST(MqttClient, without_keepalive_there_is_no_ping) {
    Line line;
    line.open(0, 0);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 0), NEVER_MS);
    ASSERT_EQ(mqtt_client_process(&line.client, 1'000'000'000), MQTT_OK);
    EXPECT_TRUE(line.sent.empty());
}

TEST(MqttClient, a_clock_that_jumps_back_does_not_hang_it) {
    Line line;
    line.open(1'000'000'000, 40);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 5'000), 35'000U);
    ASSERT_EQ(mqtt_client_process(&line.client, 5'000), MQTT_OK);
    ASSERT_EQ(mqtt_client_process(&line.client, 35'000), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0xC0, 0}));
    ASSERT_EQ(mqtt_client_process(&line.client, 100), MQTT_OK);
    EXPECT_EQ(mqtt_client_process(&line.client, 40'100), MQTT_KEEPALIVE_TIMEOUT);
}

TEST(MqttClient, a_slow_transport_gets_everything_in_order) {
    Line line(false, 64);
    line.open();
    line.takes = 0;
    int queued = 0;
    while (line.publishes("0123456789") == MQTT_OK)
        ++queued;
    EXPECT_EQ(queued, 3);  // 15 bytes each; six are kept for PUBACK and PINGREQ
    EXPECT_EQ(mqtt_client_unsent_bytes(&line.client), 45U);
    ASSERT_EQ(line.hears(publish_1(3)), MQTT_OK);
    for (int i = 0; i < 49; ++i) {
        line.takes = 1;
        ASSERT_EQ(mqtt_client_process(&line.client, 0), MQTT_OK);
        // Room at the front is used before anything is refused.
        if (i == 20) {
            ASSERT_EQ(line.publishes("0123456789"), MQTT_OK);
        }
    }
    const Bytes one = {0x30, 13, 0, 1, 't', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9'};
    Bytes all;
    for (int i = 0; i < 3; ++i)
        all.insert(all.end(), one.begin(), one.end());
    all.insert(all.end(), {0x40, 2, 0, 3});
    EXPECT_EQ(line.take_sent(), all);
    line.takes = 100;
    ASSERT_EQ(mqtt_client_process(&line.client, 0), MQTT_OK);
    EXPECT_EQ(line.take_sent(), one);
}

TEST(MqttClient, packets_may_come_byte_by_byte) {
    Line line;
    line.gives_at_once = 1;
    line.open();
    ASSERT_EQ(line.hears(publish_1(3)), MQTT_OK);
    EXPECT_EQ(line.take_sent(), (Bytes{0x40, 2, 0, 3}));
}

TEST(MqttClient, a_packet_larger_than_the_buffer_ends_it_at_its_first_bytes) {
    Line line(false, 64);
    line.open();
    EXPECT_EQ(line.hears({0x30, 62, 0, 1, 't'}), MQTT_OK);
    Line other(false, 64);
    other.open();
    EXPECT_EQ(other.hears({0x30, 63, 0, 1, 't'}), MQTT_BUFSIZE);
}

TEST(MqttClient, a_broken_transport_is_told_by_process) {
    Line line;
    line.open();
    line.is_broken = true;
    EXPECT_EQ(line.publishes("x"), MQTT_OK);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 7), 7U);
    EXPECT_EQ(mqtt_client_process(&line.client, 7), MQTT_TRANSPORT);
    EXPECT_EQ(line.publishes("x"), MQTT_NOT_CONNECTED);
    EXPECT_EQ(mqtt_client_next_deadline(&line.client, 7), NEVER_MS);
}

TEST(MqttClient, disconnects_also_from_inside_a_callback) {
    Line line;
    line.open();
    line.then = [&] { mqtt_client_disconnect(&line.client, 0); };
    ASSERT_EQ(line.hears({0x30, 3, 0, 1, 't', 0x30, 3, 0, 1, 't'}), MQTT_OK);
    EXPECT_EQ(line.types.size(), 1U);
    EXPECT_EQ(line.take_sent(), (Bytes{0xE0, 0}));
    EXPECT_EQ(line.client.state, MQTT_DISCONNECTED);
    EXPECT_EQ(line.closed_count, 1);
    EXPECT_EQ(mqtt_client_disconnect(&line.client, 0), MQTT_NOT_CONNECTED);
}

TEST(MqttClient, is_small) {
    EXPECT_LE(sizeof(MqttClient), 16U * 1024);
}

}  // namespace
}  // namespace client_test
