// The messages that a session publishes: which one is sent next, and which one the broker will never accept.
// MQTT 3.1.1 has no negative acknowledgement; a broker refuses a message by closing the connection. So the messages that were
// in flight when a connection ended become suspects, which are sent one at a time and only after the broker has answered a
// ping. A suspect that keeps failing is rejected when a later message, the witness, shows that the broker accepts others.
// Without a witness the failure may be an outage, and the outbox waits much longer.
// Errors:    a rejected message is completed with PERMISSION_DENIED.
// Invariant: each Done is called once, in the order of add. Messages of one topic are sent in that order too, except that a
//            witness may overtake much larger ones; it is sent again if one of those is accepted after all.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/base/result.h"
#include "core/env/clock.h"

namespace mortar::mqtt {

// Failures of a suspect before a witness is tried, and again after one was accepted.
inline constexpr int SUSPECT_FAILURES = 2;
// Without a witness: the time until a suspect is rejected if it is the only message, if others wait too, and if the broker
// does not close the connection but withholds the PUBACK.
inline constexpr Duration LONE_SUSPECT_PATIENCE = seconds(10);
inline constexpr Duration SUSPECT_PATIENCE = seconds(60);
inline constexpr Duration SILENT_SUSPECT_PATIENCE = seconds(600);
// Each failure of a suspect ends the connection, which subscriptions share. Without a witness it waits this long between attempts.
inline constexpr Duration SUSPECT_RETRY_PAUSE = seconds(3);
// A smaller message is not refused for its size, so a witness must have another topic.
inline constexpr std::size_t OVERSIZE_BYTES_MIN = 1024;
inline constexpr std::size_t REFUSED_TOPICS_MAX = 1024;

class Outbox {
  public:
    using Done = std::function<void(Result<void>)>;
    enum class State : std::uint8_t { WAITING, IN_FLIGHT, FINISHED };
    enum class Ending : std::uint8_t {
        UNRELATED,  // to the messages in flight
        CLOSED,
        SILENT,
    };
    struct Message {
        std::string topic;
        std::string payload;
        std::uint8_t qos = 0;
        bool retain = false;
        std::size_t size_bytes = 0;
        Done done;
        std::uint16_t packet_id = 0;  // 0: never sent
        State state = State::WAITING;
        std::optional<Error> rejection = std::nullopt;
        bool is_suspect = false;
        bool has_witness = false;
        bool was_overtaken = false;  // by a witness of the same topic
        int failures = 0;            // while it was sent alone
        int witnessed_failures = 0;
        MonoTime first_failure_at = {};
    };

    explicit Outbox(std::size_t window) : window_(window) {}

    void add(Message message);
    // Null if nothing may be sent now. is_probed: the broker has answered a ping on this connection.
    Message* next(bool is_probed, MonoTime now);
    void on_sent(Message& message, std::uint16_t packet_id);
    // True if it acknowledges the oldest message in flight.
    bool on_puback(std::uint16_t packet_id);
    void on_disconnect(Ending ending, MonoTime now);
    // Calls the Done of the finished messages in front, which may add more. Returns how many were published.
    std::size_t complete();
    // Completes all messages, the unfinished ones with why.
    void cancel(const Error& why);

    std::size_t size() const { return messages_.size(); }
    std::size_t bytes() const { return bytes_; }
    bool has_suspects() const { return suspect_count_ > 0; }
    bool uses(std::uint16_t packet_id) const { return packet_ids_.contains(packet_id); }
    const Message* oldest_in_flight() const {
        return in_flight_.empty() ? nullptr : in_flight_.front();
    }

  private:
    Message* next_alone(MonoTime now);
    Message& choose_witness(Message& suspect);
    void note_accepted(Message& accepted);
    void note_failure(Message& message, Ending ending, MonoTime now);
    bool is_patience_over(const Message& message, MonoTime now) const;
    bool is_like_refused(const Message& message) const;
    void suspect(Message& message);
    void finish(Message& message);

    std::size_t window_;
    std::deque<Message> messages_;
    std::size_t bytes_ = 0;
    std::size_t cursor_ = 0;  // no message before it is WAITING
    std::deque<Message*> in_flight_;
    std::set<std::uint16_t> packet_ids_;
    std::size_t suspect_count_ = 0;
    bool is_sent_alone_ = false;
    Ending last_failure_ = Ending::CLOSED;
    MonoTime last_failure_at_;
    // The latest rejection without a witness, unless a message has been accepted since.
    std::optional<MonoTime> unwitnessed_at_;
    // The size of a message that was rejected with a witness, by topic.
    std::map<std::string, std::size_t> refused_;
};

}  // namespace mortar::mqtt
