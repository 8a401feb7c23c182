// session: publishes to an MQTT broker and gets its messages over a connection that heals itself.
// Shape:    one fiber connects, reads (connection.h) and waits with backoff between connections; another writes. A
//           QoS 1 message that was accepted is sent until its PUBACK comes, over as many connections as it takes; filters are
//           subscribed again on each connection.
// Owns:     its connection and fibers, and copies of what is to be published until it is done.
// Errors:   INVALID_ARGUMENT: no broker may get this. AUTH_FAILED, PERMISSION_DENIED with the broker's reason, or for a message
//           that this broker never accepts (outbox.h). TIMED_OUT, and CONNECTION_CLOSED after close or cancel_publishes: then a
//           message may have arrived.
// Suspends: wait_connected, publish, subscribe, close. The rest does not. Handlers run in the session's fibers and must not.
// Delivery: out: QoS 1 at least once and in order; QoS 0 may be lost with a connection. In: as MQTT has it. With manual_ack a
//           message counts as delivered once ack was called; with a session that the broker keeps it comes again until then.
//           A repetition that can be recognized (inbox.h) is not handed out: the ack answers both.
// Invariant: each Done is called once, not from inside publish_async. PUBACKs leave in the order in which messages came. A
//           connection ends when a response is overdue or the broker stops reading.
// Source:   contract 9.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/client/link.h"
#include "core/client/route.h"
#include "core/fiber/event.h"
#include "core/fiber/group.h"
#include "core/mqtt/connection.h"
#include "core/mqtt/inbox.h"
#include "core/mqtt/outbox.h"

namespace mortar::mqtt {

// A connection that lasted so long was a good one: the next attempt comes soon.
inline constexpr Duration SESSION_PROVEN_AFTER = seconds(5);
// A persistent session disconnects when it has been unable to take a message for this long, and returns when it has room. A
// broker with a resend timer would otherwise queue copies that are read after their PUBACK and look like new messages.
inline constexpr Duration READ_PAUSE_MAX = seconds(10);
// This many short connections in a row make a session unstable, until one lasts.
inline constexpr int UNSTABLE_CONNECTIONS = 3;

struct Will {
    std::string topic;
    std::string payload;
    std::uint8_t qos = 0;
    bool retain = false;
};

struct SessionOptions {
    std::vector<std::string> addresses;  // host:port; at least one
    std::string client_id;               // empty: the broker makes one up
    std::optional<std::string> user;
    std::optional<std::string> password;
    std::optional<Will> will;
    std::uint16_t keepalive_s = 60;
    // False: the broker keeps subscriptions and undelivered messages while this client is away. Needs a client_id.
    bool clean_session = true;
    bool manual_ack = false;
    // A message that comes in a packet beyond packet_bytes_max is handed out cut; else it ends the connection.
    bool cut_payloads = false;
    std::size_t packet_bytes_max = 1024 * 1024;  // both ways
    std::size_t window = 256;                    // QoS 1 messages sent and not acknowledged
    // Accepted by publish_async and not done; one message may go beyond the bytes.
    std::size_t buffered_count_max = 16 * 1024;
    std::size_t buffered_bytes_max = 64 * 1024 * 1024;
    Duration connect_timeout = seconds(10);  // TCP and TLS
    std::string rng_name = "mqtt";           // two sessions on one node need different ones
    // For CONNACK, SUBACK and PUBACK, and for a write to make progress. Time spent transferring messages does not count.
    Duration response_timeout = seconds(20);
    // QoS 1 messages that were handed out and wait for ack; one message may go beyond the bytes.
    std::size_t unacked_count_max = 16 * 1024;
    std::size_t unacked_bytes_max = 64 * 1024 * 1024;
    // A received message may exceed packet_bytes_max, up to MQTT's limit of 256 MiB. Overrides cut_payloads.
    bool receive_any_size = false;
};

// Borrowed for the call of the handler.
struct Received {
    std::string_view topic;
    std::string_view payload;
    std::uint8_t qos = 0;
    bool retain = false;
    bool dup = false;
    std::uint64_t ack_id = 0;  // for Session::ack; 0: nothing to acknowledge
};

struct SessionStats {
    std::uint64_t connections = 0;
    std::uint64_t published = 0;  // QoS 0: sent; QoS 1: acknowledged
    std::uint64_t resent = 0;
    std::uint64_t received = 0;
    std::uint64_t joined = 0;  // recognized as a repetition, and not handed out
    // Of a persistent session: the broker had none at the first connection, and how often it has forgotten it since.
    bool began_without_session = false;
    std::uint64_t sessions_lost = 0;
};

class Session {
  public:
    using Done = std::function<void(Result<void>)>;
    using Handler = std::function<void(const Received&)>;

    // handler may be null when nothing is subscribed.
    Session(const client::ClientEnv& env, SessionOptions options, Handler handler = nullptr);
    Session(const Session&) = delete;
    Session& operator=(const Session&) = delete;

    // Begins to connect, and never stops trying until close.
    void start();
    bool is_connected() const { return connection_.client()->state == MQTT_CONNECTED; }
    // Why the latest connection ended, while connections keep ending early.
    std::optional<Error> instability() const;
    // At once with the broker's reason when it refuses this client: that seldom becomes right by itself. Trying goes on.
    Result<void> wait_connected(Fiber& fiber, MonoTime deadline);
    // Why the last attempt or connection ended, address first; empty while connected and before the first end.
    const std::optional<Error>& last_error() const { return last_error_; }

    // Returns when it is done.
    Result<void> publish(Fiber& fiber, std::string topic, std::string payload, std::uint8_t qos,
                         bool retain, MonoTime deadline = NEVER);
    // OK: accepted, done will be called. LIMIT_REACHED: wait_for_room first.
    Result<void> publish_async(std::string topic, std::string payload, std::uint8_t qos,
                               bool retain, Done done);
    bool has_room() const {
        return outbox_.size() < options_.buffered_count_max &&
               outbox_.bytes() < options_.buffered_bytes_max;
    }
    Result<void> wait_for_room(Fiber& fiber, MonoTime deadline = NEVER);
    // Once the broker has answered. PERMISSION_DENIED when it refuses the filter; then it is forgotten.
    Result<void> subscribe(Fiber& fiber, std::string filter, std::uint8_t qos,
                           MonoTime deadline = NEVER);
    // Subscribes with QoS 0 to something that the caller can do without. It does not wait, and the filter is dropped for good if
    // the broker refuses it, or if a connection ends before the first response, which is how some brokers refuse.
    void subscribe_if_allowed(std::string filter);
    // On the current connection.
    bool is_subscribed(const std::string& filter) const;
    // Does not wait for the response. False if the request cannot be sent now.
    bool unsubscribe(const std::string& filter);
    // With manual_ack: the message is safe with its receiver. Once for each ack_id; one of a session that the broker has
    // forgotten does nothing.
    void ack(std::uint64_t ack_id);

    // Fails the unfinished messages with CONNECTION_CLOSED. Only while disconnected.
    void cancel_publishes();
    // publish_async refuses from now on, and who waits for room does not go on waiting. What was accepted is still sent.
    void accept_no_more();
    // Waits until deadline for what is under way, then says goodbye, so that no will is published, and gives the broker 2 s to close. Idempotent.
    void close(Fiber& fiber, MonoTime deadline);

    const SessionStats& stats() const { return stats_; }
    std::size_t buffered_count() const { return outbox_.size(); }
    bool has_unacked() const { return !inbox_.is_empty(); }
    // The total time spent waiting for a slow link that did make progress.
    Duration transfer_time() const { return connection_.transfer_time(); }

  private:
    struct Filter {
        enum class State : std::uint8_t { WANTED, ASKED, GRANTED, REFUSED };
        std::uint8_t qos = 0;
        State state = State::WANTED;
        std::uint16_t packet_id = 0;  // ASKED: of the SUBSCRIBE
        bool was_granted = false;     // on any connection
        MonoTime asked_at = {};       // by response_clock
        bool is_optional = false;
    };
    // Of the current connection.
    struct Waits {
        std::optional<MonoTime> paused_at;
        // By response_clock: since when each response is awaited.
        MonoTime connack_since;
        MonoTime puback_since;
        std::optional<MonoTime> probe_since;
    };

    void run(Fiber& fiber);
    Error connect_and_serve(Fiber& fiber, const std::string& address);
    Result<void> send_connect();
    Error serve(Fiber& fiber);
    Result<void> wait_while_paused(Fiber& fiber);
    Result<void> read_some(Fiber& fiber);
    void write_out(Fiber& fiber);
    Result<void> drive();
    Result<void> check_responses() const;
    void ping_if_needed();
    MonoTime response_clock() const { return connection_.response_clock(); }
    MonoTime next_deadline() const;
    std::uint64_t now_ms() const { return connection_.now_ms(); }

    void on_packet(const MqttPacket& packet);
    void on_connack(bool session_present);
    void note_missing_session();
    void on_message(const MqttPublish& message);
    void on_suback(const MqttPacket& packet);
    void send_pubacks();
    void send_waiting();
    void send_subscriptions();
    bool send_message(Outbox::Message& message);
    void complete_publishes();
    std::uint16_t next_packet_id();

    client::ClientEnv env_;
    SessionOptions options_;
    Handler handler_;
    client::Route route_;
    Group group_;
    Connection connection_;
    Waits waits_;

    bool started_ = false;
    bool accepts_ = true;
    bool closed_ = false;
    std::optional<Error> last_error_;
    std::optional<Error> refusal_;  // of the latest CONNECT
    Event changed_;                 // of anything that a caller waits for
    Event acked_;

    int short_connections_ = 0;  // in a row
    std::optional<Error> last_disconnect_;

    Inbox inbox_;
    Outbox outbox_;
    std::uint16_t last_packet_id_ = 0;
    std::map<std::string, Filter> filters_;
    SessionStats stats_;
};

}  // namespace mortar::mqtt
