// Reports the signs that the MQTT broker has lost inbound messages: a missing session, and its own count of dropped messages.
// It reads the count in the bridge's session, because some brokers treat a second connection of one user as a takeover.
// Invariant: a broker that has no such count, or forbids reading it, is bridged all the same.
#pragma once

#include <string_view>

#include "core/mqtt/bridge_context.h"

namespace mortar::mqtt {

// Mosquitto's name for it. The count is for all clients, since the broker's start.
inline constexpr std::string_view DROPPED_COUNT_TOPIC = "$SYS/broker/publish/messages/dropped";

class LossWatch {
  public:
    explicit LossWatch(BridgeContext& context) : context_(context) {}

    // Once, when the rules have their subscriptions.
    void start();
    // True if the message is the count, and no rule wants it.
    bool take(const Received& message);
    // Before the session closes, so that the subscription does not outlive the bridge.
    void stop();

  private:
    BridgeContext& context_;
    bool is_watching_ = false;
};

}  // namespace mortar::mqtt
