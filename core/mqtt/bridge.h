// bridge: carries messages between an MQTT broker and a MortarMQ cluster, both ways, and loses none.
// Shape:    one MQTT session, which the MQTT broker keeps while the bridge is away; one producer; one consumer a rule outwards.
// Owns:     its connections, fibers, and copies of what is under way.
// Errors:   it tries until close, and says in the log and in status() what does not work. With status().fatal its owner should end it.
// Suspends: close.
// Delivery: at least once. In: PUBACK goes when a majority of the cluster has stored the message. Out: ACK goes when the MQTT
//           broker has acknowledged it. After a crash of the bridge, or a change of the leader, a message may arrive twice.
//           QoS 0 stays what it is: it may be lost. What is too large for the cluster or has no rule is acknowledged, counted, and not stored.
// Bounds:   In: at most MQTT_RECEIVED_MAX messages of QoS 1 wait for the cluster, then nothing more is read; QoS 0 beyond
//           QOS0_WAITING_MAX or QOS0_WAITING_BYTES_MAX is dropped and counted. Out: what the consumer's credit allows.
// Source:   contract 9.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "core/mqtt/bridge_config.h"
#include "core/mqtt/session.h"

namespace mortar::mqtt {

inline constexpr std::size_t QOS0_WAITING_MAX = 1024;
inline constexpr std::size_t QOS0_WAITING_BYTES_MAX = 64 * 1024 * 1024;
// Between two tries of what was refused for good: a human must act.
inline constexpr Duration REFUSED_PAUSE = seconds(1);

struct BridgeStatus {
    bool is_mqtt_connected = false;
    bool is_cluster_connected = false;
    std::uint64_t in_received = 0;
    std::uint64_t in_stored = 0;
    std::uint64_t in_dropped = 0;  // QoS 0 only
    // Larger than any message of the cluster: acknowledged, not stored. To keep it would stop all others for ever.
    std::uint64_t in_too_large = 0;
    std::uint64_t in_unmatched =
        0;  // of a filter that has no rule any more: acknowledged, not stored
    std::uint64_t out_received = 0;
    std::uint64_t out_published = 0;
    std::uint64_t out_rejected = 0;  // too large, or its key makes no MQTT topic: a dead letter
    std::uint64_t refusals = 0;      // tries that failed for a reason that stays
    std::string trouble;             // one of them that has not gone through since
    std::optional<Error> fatal;      // the cluster refuses token or version: it is not asked again
};

class Bridge {
  public:
    // mqtt_net: the way to the MQTT broker, which may need TLS.
    Bridge(const client::ClientEnv& env, Net& mqtt_net, BridgeConfig config, std::string token,
           std::optional<std::string> password);
    Bridge(const Bridge&) = delete;
    Bridge& operator=(const Bridge&) = delete;

    void start();
    BridgeStatus status();
    // Stops taking, waits until deadline for what is under way. What is not done comes again after the next start.
    void close(Fiber& fiber, MonoTime deadline);

  private:
    struct Incoming {
        const InRule* rule;
        std::string mqtt_topic;
        std::string payload;
        std::uint64_t ack_id = 0;
        std::optional<MonoTime> retry_at = std::nullopt;  // once it was refused
    };
    struct Outlet {
        const OutRule* rule;
        std::shared_ptr<client::Consumer> consumer;
    };

    void on_message(const Received& message);
    void store_all(Fiber& fiber);
    void store(Fiber& fiber, const std::shared_ptr<Incoming>& message);
    void subscribe(Fiber& fiber, const InRule& rule);
    void publish_all(Fiber& fiber, Outlet& outlet);
    Error publish_each(Fiber& fiber, Outlet& outlet, const std::string& what);
    void reject(Outlet& outlet, const client::Message& message, const std::string& why);
    void publish(Fiber& fiber, Outlet& outlet, client::Message message);
    bool make_topic(Fiber& fiber, const std::string& topic);
    void refuse(std::string what, const Error& why);
    bool pause(Fiber& fiber);

    client::ClientEnv env_;
    BridgeConfig config_;
    std::string token_;
    client::Producer producer_;
    std::vector<Outlet> outlets_;
    Session session_;
    Group group_;
    std::deque<std::shared_ptr<Incoming>> waiting_;
    std::size_t qos0_waiting_ = 0;
    std::size_t qos0_waiting_bytes_ = 0;
    Event arrived_;
    std::set<std::string> made_;  // topics that were there once
    bool is_closing_ = false;
    std::map<std::string, std::string> troubles_;  // what was refused last time, and why
    BridgeStatus status_;
};

}  // namespace mortar::mqtt
