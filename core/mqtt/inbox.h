// Decides which PUBLISH packets of a session are new messages, and when their PUBACKs may be sent.
// A packet id does not identify a message: a broker that restarts from an older state uses the same ids again.
// Owns:      digests of the unacknowledged and recent messages and of each topic's latest ones, but no payloads.
// Invariant: a PUBACK is due only after the application has acknowledged a message with the same topic and payload.
//            PUBACKs are due in the order in which the packets arrived on the current connection.
#pragma once

#include <map>
#include <optional>

#include "core/base/hash.h"
#include "core/mqtt/packet.h"

namespace mortar::mqtt {

// Retained messages of further topics are not recognized when the broker sends them again.
inline constexpr std::size_t REMEMBERED_TOPICS_MAX = 65'536;

class Inbox {
  public:
    struct Arrival {
        bool is_new = true;
        std::uint64_t ack_id = 0;  // of a new QoS 1 message
    };

    Inbox(std::size_t held_count_max, std::size_t held_bytes_max, bool is_persistent)
        : held_count_max_(held_count_max),
          held_bytes_max_(held_bytes_max),
          is_persistent_(is_persistent) {}

    // Before each CONNECT, since the broker may send messages on a connection whose CONNACK never arrives.
    void begin_connection();
    // The broker has no session, so nothing that it sends from now on is a repetition.
    void forget_session();

    Arrival add(const MqttPublish& message);
    void ack(std::uint64_t ack_id);
    std::optional<std::uint16_t> due_puback() const;
    void pop_puback();

    // These three count the messages that the application has not acknowledged.
    bool is_empty() const { return held_.empty(); }
    bool is_full() const {
        return held_.size() >= held_count_max_ || held_bytes_ >= held_bytes_max_;
    }
    bool is_half_free() const {
        return held_.size() <= held_count_max_ / 2 && held_bytes_ <= held_bytes_max_ / 2;
    }

  private:
    struct Content {
        Sha256Digest topic{};
        Sha256Digest payload{};
        bool operator==(const Content&) const = default;
    };
    // A packet whose PUBACK has not been sent.
    struct Delivery {
        Content content;
        std::uint64_t ack_id = 0;
        std::uint64_t connection = 0;  // on which it arrived last
        std::uint64_t position = 0;    // in order_
    };
    // A packet whose PUBACK was sent on the current connection.
    struct Answered {
        Content content;
        bool was_resent = false;
    };
    struct Copy {
        Sha256Digest payload{};
        std::uint64_t ack_id = 0;  // 0: QoS 0
    };
    struct Topic {
        Copy latest;
        Copy retained;
        std::uint64_t retained_connection = 0;
    };

    bool may_be_resent(const Delivery& delivery) const;
    bool has_crossed_puback(const MqttPublish& message, const Content& content);
    std::optional<std::uint64_t> find_retained(const MqttPublish& message, const Content& content);
    void remember(const MqttPublish& message, const Content& content, std::uint64_t ack_id);
    void expect_puback(std::uint16_t packet_id, const Content& content, std::uint64_t ack_id);

    std::size_t held_count_max_;
    std::size_t held_bytes_max_;
    bool is_persistent_;
    std::map<std::uint64_t, std::size_t> held_;  // sizes by ack id
    std::size_t held_bytes_ = 0;
    std::map<std::uint16_t, Delivery> deliveries_;  // by packet id
    std::map<std::uint64_t, std::uint16_t> order_;  // packet ids of this connection, by position
    std::map<std::uint16_t, Answered> answered_;    // by packet id
    std::map<Sha256Digest, Topic> topics_;
    std::uint64_t connection_ = 0;
    std::uint64_t newest_message_connection_ = 0;
    std::uint64_t last_ack_id_ = 0;
    std::uint64_t last_position_ = 0;
};

}  // namespace mortar::mqtt
