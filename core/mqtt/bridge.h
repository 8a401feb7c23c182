// Copies messages between an MQTT broker and a MortarMQ cluster in both directions, and watches that each rule makes progress.
// Shape:    one persistent MQTT session, one producer, and one consumer for each outbound rule.
// Owns:     its connections, fibers, and copies of the messages in flight.
// Errors:   it retries until close, and reports errors in the log and in status(). With status().fatal its owner should end it.
// Suspends: close.
// Delivery: at least once for QoS 1; bridge_in.h and bridge_out.h have the rules.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "core/mqtt/bridge_in.h"
#include "core/mqtt/bridge_out.h"
#include "core/mqtt/loss_watch.h"

namespace mortar::mqtt {

class Bridge {
  public:
    // mqtt_net: the way to the MQTT broker, which may need TLS.
    Bridge(const client::ClientEnv& env, Net& mqtt_net, BridgeConfig config, std::string token,
           std::optional<std::string> password);
    Bridge(const Bridge&) = delete;
    Bridge& operator=(const Bridge&) = delete;

    void start();
    // After start: also reports what the MQTT broker loses (loss_watch.h).
    void watch_losses();
    BridgeStatus status();
    // Stops taking, waits until deadline for what is under way. What is not done comes again after the next start.
    void close(Fiber& fiber, MonoTime deadline);

  private:
    struct Watch {
        RuleStatus status;
        std::uint64_t progress = 0;
        MonoTime progress_at = {};
    };

    void watch_rules(Fiber& fiber);
    void watch_rule(Watch& watch, const RuleActivity& activity);
    std::string find_trouble() const;

    BridgeContext context_;
    Inbound inbound_;
    LossWatch losses_;
    std::deque<Outlet> outlets_;
    std::vector<Watch> watches_;  // the inbound rules, the outbound ones, then the fallback topic
    Group group_;
};

}  // namespace mortar::mqtt
