#include "core/mqtt/packet.h"

#include <gtest/gtest.h>

#include <array>
#include <cstring>
#include <functional>
#include <string>
#include <vector>

namespace packet_test {
namespace {

using Bytes = std::vector<std::uint8_t>;

MqttBytes text(const char* value) {
    return {value, std::strlen(value)};
}
std::string as_string(const MqttBytes& bytes) {
    return {static_cast<const char*>(bytes.data), bytes.size};
}

using Encode = std::function<MqttResult(std::uint8_t*, std::size_t, std::size_t*)>;

Bytes encoded(const Encode& encode) {
    Bytes buffer(1 << 17, 0xEE);
    std::size_t size = 0;
    EXPECT_EQ(encode(buffer.data(), buffer.size(), &size), MQTT_OK);
    buffer.resize(size);
    return buffer;
}

MqttResult refused(const Encode& encode) {
    std::array<std::uint8_t, 256> buffer;
    std::size_t size = 0;
    return encode(buffer.data(), buffer.size(), &size);
}

Encode connect(const MqttConnect& packet) {
    return [&packet](auto* at, auto capacity, auto* size) {
        return mqtt_encode_connect(at, capacity, &packet, size);
    };
}
Encode publish(const MqttPublish& packet) {
    return [&packet](auto* at, auto capacity, auto* size) {
        return mqtt_encode_publish(at, capacity, &packet, size);
    };
}
Encode with_id(MqttResult (*encode)(std::uint8_t*, std::size_t, std::uint16_t, std::size_t*),
               std::uint16_t packet_id) {
    return
        [=](auto* at, auto capacity, auto* size) { return encode(at, capacity, packet_id, size); };
}
Encode subscribe(std::uint16_t packet_id, const std::vector<MqttSubscription>& to) {
    return [packet_id, to](auto* at, auto capacity, auto* size) {
        return mqtt_encode_subscribe(at, capacity, packet_id, to.data(), to.size(), size);
    };
}
Encode unsubscribe(std::uint16_t packet_id, const std::vector<MqttBytes>& from) {
    return [packet_id, from](auto* at, auto capacity, auto* size) {
        return mqtt_encode_unsubscribe(at, capacity, packet_id, from.data(), from.size(), size);
    };
}

MqttResult decode(const Bytes& bytes, MqttPacket& packet, std::size_t* used = nullptr) {
    std::size_t count = 0;
    // A copy without spare capacity: a read past the end is seen by the sanitizer.
    static Bytes exact;
    exact = Bytes(bytes.begin(), bytes.end());
    exact.shrink_to_fit();
    const MqttResult result = mqtt_decode(exact.data(), exact.size(), &packet, &count);
    if (used != nullptr) *used = count;
    return result;
}
MqttResult decode(const Bytes& bytes) {
    MqttPacket packet;
    return decode(bytes, packet);
}

// Vectors by hand, from the figures of the standard.
TEST(MqttEncode, connect_with_everything) {
    const MqttBytes user = text("joe");
    const MqttBytes password = text("s3");
    MqttPublish will{};
    will.topic = text("a/w");
    will.payload = text("gone");
    will.qos = 1;
    will.retain = true;
    const MqttConnect all{text("dev1"), &user, &password, &will, 60, true};
    EXPECT_EQ(encoded(connect(all)),
              (Bytes{0x10, 0x24, 0,   4,   'M', 'Q', 'T', 'T', 4,   0xEE, 0,   60,  //
                     0,    4,    'd', 'e', 'v', '1', 0,   3,   'a', '/',  'w', 0,
                     4,    'g',  'o', 'n', 'e',  //
                     0,    3,    'j', 'o', 'e', 0,   2,   's', '3'}));
}

TEST(MqttEncode, the_smallest_connect) {
    const MqttConnect empty{{nullptr, 0}, nullptr, nullptr, nullptr, 0, true};
    EXPECT_EQ(encoded(connect(empty)),
              (Bytes{0x10, 12, 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 0, 0, 0}));
}

TEST(MqttEncode, publish) {
    MqttPublish message{text("a/b"), text("hi"), 0, 0, false, false};
    EXPECT_EQ(encoded(publish(message)), (Bytes{0x30, 7, 0, 3, 'a', '/', 'b', 'h', 'i'}));
    message = {text("a/b"), {nullptr, 0}, 0x1234, 1, true, true};
    EXPECT_EQ(encoded(publish(message)), (Bytes{0x3B, 7, 0, 3, 'a', '/', 'b', 0x12, 0x34}));
}

TEST(MqttEncode, packets_of_an_id_alone) {
    EXPECT_EQ(encoded(with_id(mqtt_encode_puback, 0x0102)), (Bytes{0x40, 2, 1, 2}));
    EXPECT_EQ(encoded(with_id(mqtt_encode_pubrec, 0x0102)), (Bytes{0x50, 2, 1, 2}));
    EXPECT_EQ(encoded(with_id(mqtt_encode_pubrel, 0x0102)), (Bytes{0x62, 2, 1, 2}));
    EXPECT_EQ(encoded(with_id(mqtt_encode_pubcomp, 0xFFFF)), (Bytes{0x70, 2, 0xFF, 0xFF}));
}

TEST(MqttEncode, subscribe_and_unsubscribe) {
    EXPECT_EQ(encoded(subscribe(10, {{text("a/#"), 1}, {text("+"), 0}})),
              (Bytes{0x82, 12, 0, 10, 0, 3, 'a', '/', '#', 1, 0, 1, '+', 0}));
    EXPECT_EQ(encoded(unsubscribe(11, {text("a/#"), text("b")})),
              (Bytes{0xA2, 10, 0, 11, 0, 3, 'a', '/', '#', 0, 1, 'b'}));
}

TEST(MqttEncode, packets_without_a_body) {
    EXPECT_EQ(encoded(mqtt_encode_pingreq), (Bytes{0xC0, 0}));
    EXPECT_EQ(encoded(mqtt_encode_disconnect), (Bytes{0xE0, 0}));
}

TEST(MqttEncode, refuses_what_no_broker_may_get) {
    const auto publishes = [](const char* topic, std::uint16_t packet_id, std::uint8_t qos,
                              bool dup) {
        const MqttPublish message{text(topic), text("x"), packet_id, qos, dup, false};
        return refused(publish(message));
    };
    EXPECT_EQ(publishes("a", 1, 1, false), MQTT_OK);
    EXPECT_EQ(publishes("a", 1, 2, false), MQTT_PROTOCOL);
    EXPECT_EQ(publishes("a", 0, 1, false), MQTT_PROTOCOL);
    EXPECT_EQ(publishes("a", 0, 0, true), MQTT_PROTOCOL);
    for (const char* topic :
         {"", "a/+", "#", "\xC0\x80", "\xED\xA0\x80", "\xF4\x90\x80\x80", "a\xE2\x82"})
        EXPECT_EQ(publishes(topic, 1, 1, false), MQTT_PROTOCOL) << topic;
    EXPECT_EQ(publishes("\xC3\xA4/\xE2\x82\xAC/\xF0\x9F\x98\x80", 1, 1, false), MQTT_OK);

    EXPECT_EQ(refused(subscribe(1, {{text("a"), 2}})), MQTT_PROTOCOL);
    EXPECT_EQ(refused(subscribe(0, {{text("a"), 1}})), MQTT_PROTOCOL);
    EXPECT_EQ(refused(subscribe(1, {})), MQTT_PROTOCOL);
    EXPECT_EQ(refused(unsubscribe(0, {text("a")})), MQTT_PROTOCOL);
    EXPECT_EQ(refused(unsubscribe(1, {})), MQTT_PROTOCOL);
    for (const char* filter : {"", "a#", "#/a", "a+", "+a/b", "a/#/b"}) {
        EXPECT_EQ(refused(subscribe(1, {{text(filter), 1}})), MQTT_PROTOCOL) << filter;
        EXPECT_EQ(refused(unsubscribe(1, {text(filter)})), MQTT_PROTOCOL) << filter;
    }
    for (const char* filter : {"#", "+", "/", "+/+/#", "/+", "a//b", "$SYS/#"})
        EXPECT_EQ(refused(subscribe(1, {{text(filter), 1}})), MQTT_OK) << filter;
    for (auto* encode :
         {mqtt_encode_puback, mqtt_encode_pubrec, mqtt_encode_pubrel, mqtt_encode_pubcomp})
        EXPECT_EQ(refused(with_id(encode, 0)), MQTT_PROTOCOL);

    const MqttBytes password = text("p");
    MqttPublish will{};
    will.topic = text("w");
    will.qos = 2;
    MqttConnect hello{text("c"), nullptr, nullptr, &will, 0, true};
    EXPECT_EQ(refused(connect(hello)), MQTT_PROTOCOL);
    will.qos = 1;
    EXPECT_EQ(refused(connect(hello)), MQTT_OK);
    hello.password = &password;
    EXPECT_EQ(refused(connect(hello)), MQTT_PROTOCOL);
    hello = {{nullptr, 0}, nullptr, nullptr, nullptr, 0, false};
    EXPECT_EQ(refused(connect(hello)), MQTT_PROTOCOL);
}

TEST(MqttEncode, a_small_buffer_stays_untouched_and_the_size_is_told) {
    const MqttPublish message{text("a/b"), text("hello"), 7, 1, false, false};
    const Bytes whole = encoded(publish(message));
    for (std::size_t capacity = 0; capacity < whole.size(); ++capacity) {
        Bytes buffer(capacity, 0xEE);
        std::size_t size = 0;
        EXPECT_EQ(mqtt_encode_publish(buffer.data(), capacity, &message, &size), MQTT_BUFSIZE);
        EXPECT_EQ(size, whole.size());
        EXPECT_EQ(buffer, Bytes(capacity, 0xEE));
    }
}

// The last length of each size and the first of the next, there and back.
TEST(MqttPacket, boundaries_of_the_remaining_length) {
    struct Case {
        std::size_t remaining;
        Bytes length;
    };
    const std::vector<Case> cases = {{3, {3}},
                                     {127, {0x7F}},
                                     {128, {0x80, 1}},
                                     {16'383, {0xFF, 0x7F}},
                                     {16'384, {0x80, 0x80, 1}},
                                     {2'097'151, {0xFF, 0xFF, 0x7F}},
                                     {2'097'152, {0x80, 0x80, 0x80, 1}}};
    Bytes payload(2'097'152, 'p');
    Bytes buffer(payload.size() + 5);
    for (const auto& [remaining, length] : cases) {
        const MqttPublish message{text("t"), {payload.data(), remaining - 3}, 0, 0, false, false};
        std::size_t size = 0;
        ASSERT_EQ(mqtt_encode_publish(buffer.data(), buffer.size(), &message, &size), MQTT_OK);
        ASSERT_EQ(size, 1 + length.size() + remaining);
        EXPECT_EQ(Bytes(buffer.begin() + 1,
                        buffer.begin() + 1 + static_cast<std::ptrdiff_t>(length.size())),
                  length);
        MqttPacket packet;
        std::size_t used = 0;
        ASSERT_EQ(mqtt_decode(buffer.data(), size, &packet, &used), MQTT_OK);
        EXPECT_EQ(used, size);
        EXPECT_EQ(packet.publish.payload.size, remaining - 3);
        EXPECT_EQ(mqtt_decode(buffer.data(), size - 1, &packet, &used), MQTT_INCOMPLETE);
        EXPECT_EQ(used, size);
    }
    // The largest, without its 256 MiB.
    const auto size_of = [&](std::size_t payload_bytes, std::size_t* size) {
        const MqttPublish message{text("t"), {payload.data(), payload_bytes}, 0, 0, false, false};
        return mqtt_encode_publish(buffer.data(), buffer.size(), &message, size);
    };
    std::size_t size = 0;
    EXPECT_EQ(size_of(MQTT_REMAINING_LENGTH_MAX - 3, &size), MQTT_BUFSIZE);
    EXPECT_EQ(size, MQTT_REMAINING_LENGTH_MAX + 5U);
    EXPECT_EQ(size_of(MQTT_REMAINING_LENGTH_MAX - 2, &size), MQTT_PROTOCOL);
    MqttPacket packet;
    EXPECT_EQ(decode({0x30, 0xFF, 0xFF, 0xFF, 0x7F, 0}, packet, &size), MQTT_INCOMPLETE);
    EXPECT_EQ(size, MQTT_REMAINING_LENGTH_MAX + 5U);
}

TEST(MqttDecode, each_type_that_a_client_gets) {
    MqttPacket packet;
    std::size_t used = 0;
    ASSERT_EQ(decode({0x20, 2, 1, 0, 0xAA}, packet, &used), MQTT_OK);
    EXPECT_EQ(packet.type, MQTT_CONNACK);
    EXPECT_TRUE(packet.session_present);
    EXPECT_EQ(packet.return_code, 0);
    EXPECT_EQ(used, 4U);
    ASSERT_EQ(decode({0x20, 2, 0, 5}, packet), MQTT_OK);
    EXPECT_EQ(packet.return_code, 5);

    ASSERT_EQ(decode({0x3B, 9, 0, 3, 'a', '/', 'b', 0x12, 0x34, 'h', 'i'}, packet), MQTT_OK);
    EXPECT_EQ(packet.type, MQTT_PUBLISH);
    EXPECT_EQ(as_string(packet.publish.topic), "a/b");
    EXPECT_EQ(as_string(packet.publish.payload), "hi");
    EXPECT_EQ(packet.publish.packet_id, 0x1234);
    EXPECT_EQ(packet.publish.qos, 1);
    EXPECT_TRUE(packet.publish.dup);
    EXPECT_TRUE(packet.publish.retain);
    ASSERT_EQ(decode({0x30, 3, 0, 1, 'a'}, packet), MQTT_OK);
    EXPECT_EQ(packet.publish.packet_id, 0);
    EXPECT_EQ(packet.publish.payload.size, 0U);

    const std::vector<std::pair<std::uint8_t, MqttType>> with_an_id = {{0x40, MQTT_PUBACK},
                                                                       {0x50, MQTT_PUBREC},
                                                                       {0x62, MQTT_PUBREL},
                                                                       {0x70, MQTT_PUBCOMP},
                                                                       {0xB0, MQTT_UNSUBACK}};
    for (const auto& [first, type] : with_an_id) {
        ASSERT_EQ(decode({first, 2, 0xAB, 0xCD}, packet), MQTT_OK);
        EXPECT_EQ(packet.type, type);
        EXPECT_EQ(packet.packet_id, 0xABCD);
    }
    ASSERT_EQ(decode({0x90, 5, 0, 10, 0, 1, 0x80}, packet), MQTT_OK);
    EXPECT_EQ(packet.type, MQTT_SUBACK);
    EXPECT_EQ(packet.packet_id, 10);
    EXPECT_EQ(as_string(packet.return_codes), std::string("\0\1\x80", 3));
    ASSERT_EQ(decode({0xD0, 0}, packet), MQTT_OK);
    EXPECT_EQ(packet.type, MQTT_PINGRESP);
}

TEST(MqttDecode, refuses_what_only_a_client_sends_and_what_does_not_exist) {
    for (const std::uint8_t first : Bytes{0x10, 0x82, 0xA2, 0xC0, 0xE0, 0x00, 0xF0})
        EXPECT_EQ(decode({first, 2, 0, 1}), MQTT_MALFORMED) << int(first);
}

TEST(MqttDecode, refuses_wrong_flags) {
    for (const int type : {MQTT_CONNACK, MQTT_PUBACK, MQTT_PUBREC, MQTT_PUBREL, MQTT_PUBCOMP,
                           MQTT_SUBACK, MQTT_UNSUBACK, MQTT_PINGRESP}) {
        for (int flags = 0; flags < 16; ++flags) {
            const bool is_right = flags == (type == MQTT_PUBREL ? 2 : 0);
            const auto first = static_cast<std::uint8_t>(type << 4 | flags);
            EXPECT_EQ(decode({first, 3, 0, 1, 0}), is_right ? MQTT_OK : MQTT_MALFORMED)
                << int(first);
        }
    }
}

TEST(MqttDecode, refuses_a_publish_without_topic_dup_without_qos_and_qos_3) {
    EXPECT_EQ(decode({0x30, 3, 0, 0, 'x'}), MQTT_MALFORMED);
    EXPECT_EQ(decode({0x38, 3, 0, 1, 'a'}), MQTT_MALFORMED);
    EXPECT_EQ(decode({0x36, 5, 0, 1, 'a', 0, 1}), MQTT_MALFORMED);
    EXPECT_EQ(decode({0x34, 5, 0, 1, 'a', 0, 1}), MQTT_OK);  // QoS 2 is for the client to refuse
}

TEST(MqttDecode, refuses_a_remaining_length_of_five_bytes) {
    EXPECT_EQ(decode({0x30, 0x80, 0x80, 0x80, 0x80}), MQTT_MALFORMED);
    EXPECT_EQ(decode({0x30, 0x80, 0x80, 0x80}), MQTT_INCOMPLETE);
    EXPECT_EQ(decode({0xD0, 0x80, 0x00}), MQTT_OK);  // longer than needed, but legal to read
}

TEST(MqttDecode, tolerates_what_the_client_judges) {
    EXPECT_EQ(decode({0x40, 2, 0, 0}), MQTT_OK);        // packet id 0
    EXPECT_EQ(decode({0x20, 2, 0, 77}), MQTT_OK);       // unknown return code
    EXPECT_EQ(decode({0x90, 3, 0, 1, 0x55}), MQTT_OK);  // unknown grant
    EXPECT_EQ(decode({0x40, 4, 0, 1, 9, 9}), MQTT_OK);  // bytes behind the id
}

// Each packet, cut at each place: never a packet, never a read past the end; with the length made to fit, no packet either
// unless only its payload or return codes became shorter.
TEST(MqttDecode, truncation) {
    const std::vector<Bytes> packets = {{0x20, 2, 0, 0},
                                        {0x32, 9, 0, 3, 'a', '/', 'b', 0, 1, 'h', 'i'},
                                        {0x40, 2, 0, 1},
                                        {0x50, 2, 0, 1},
                                        {0x62, 2, 0, 1},
                                        {0x70, 2, 0, 1},
                                        {0x90, 4, 0, 1, 0, 1},
                                        {0xB0, 2, 0, 1},
                                        {0xD0, 0}};
    for (const Bytes& whole : packets) {
        ASSERT_EQ(decode(whole), MQTT_OK);
        for (std::size_t size = 0; size < whole.size(); ++size) {
            Bytes cut(whole.begin(), whole.begin() + static_cast<std::ptrdiff_t>(size));
            EXPECT_EQ(decode(cut), MQTT_INCOMPLETE);
            if (size < 2) continue;
            cut[1] = static_cast<std::uint8_t>(size - 2);
            const std::size_t needed = whole[0] == 0x32 ? 7 : 2;
            EXPECT_EQ(decode(cut), size - 2 >= needed ? MQTT_OK : MQTT_MALFORMED);
        }
    }
}

TEST(MqttTopics, filters_match_as_in_the_standard) {
    const auto matches = [](const char* filter, const char* topic) {
        return mqtt_matches(text(filter), text(topic));
    };
    for (const char* topic : {"a", "a/", "a/b", "a/b/c"}) {
        EXPECT_TRUE(matches("#", topic)) << topic;
        EXPECT_TRUE(matches("a/#", topic)) << topic;
        EXPECT_TRUE(matches(topic, topic)) << topic;
        EXPECT_FALSE(matches("b/#", topic)) << topic;
        EXPECT_FALSE(matches("A", topic)) << topic;
    }
    EXPECT_FALSE(matches("a/#", "ab"));
    EXPECT_TRUE(matches("a/+/c", "a/b/c"));
    EXPECT_TRUE(matches("a/+/c", "a//c"));
    EXPECT_FALSE(matches("a/+", "a"));
    EXPECT_FALSE(matches("a/+", "a/b/c"));
    EXPECT_TRUE(matches("+/+", "/a"));
    EXPECT_TRUE(matches("/+", "/a"));
    EXPECT_FALSE(matches("+", "/a"));
    EXPECT_TRUE(matches("a/+/#", "a/b"));
    EXPECT_FALSE(matches("#", "$SYS/x"));
    EXPECT_FALSE(matches("+/x", "$SYS/x"));
    EXPECT_TRUE(matches("$SYS/#", "$SYS/x"));
}

TEST(MqttTexts, every_result_and_return_code_has_words) {
    for (int result = MQTT_OK; result <= MQTT_NOT_CONNECTED; ++result)
        EXPECT_STRNE(mqtt_result_text(static_cast<MqttResult>(result)), "unknown result");
    for (std::uint8_t code = 0; code <= 5; ++code)
        EXPECT_STRNE(mqtt_return_code_text(code), "unknown return code");
    EXPECT_STREQ(mqtt_return_code_text(6), "unknown return code");
}

}  // namespace
}  // namespace packet_test
