// One outbound rule of a bridge: consumes a topic and publishes its messages to MQTT.
// Invariant: a message is acknowledged after the MQTT broker's PUBACK. The rule is a member of its group only while MQTT is
//            connected, because the messages that a member holds count as failed if it dies.
// Bounds:    the consumer's credit.
#pragma once

#include <map>
#include <memory>
#include <utility>

#include "core/client/consumer.h"
#include "core/mqtt/bridge_context.h"

namespace mortar::mqtt {

// The rule stays in its group through a shorter loss of the MQTT connection.
inline constexpr Duration LEAVE_GROUP_AFTER = seconds(3);

class Outlet {
  public:
    Outlet(BridgeContext& context, std::size_t index)
        : context_(context), index_(index), rule_(context.config.out[index]) {}

    // Until the fiber is cancelled.
    void run(Fiber& fiber);
    void close(Fiber& fiber);
    RuleActivity activity() const;

  private:
    // After a restore, two messages can have the same position.
    using ByPosition = std::multimap<std::pair<PartitionIndex, Sequence>, client::Message>;
    // Shared with the callbacks of its messages, which may outlive it.
    struct Membership {
        Membership(const client::ClientEnv& env, client::LinkOptions link,
                   client::ConsumerOptions options)
            : consumer(env, std::move(link), std::move(options)) {}
        client::Consumer consumer;
        // The latest delivery of each message that the session has, without its value.
        ByPosition publishing;
        bool must_leave = false;  // the session has given up some of them
    };

    bool wait_for_mqtt(Fiber& fiber);
    Result<void> forward_all(Fiber& fiber, const std::string& action);
    bool forward(client::Message& message);
    Result<std::string> route(const client::Message& message);
    void on_published(Membership& membership, ByPosition::iterator pending,
                      const Result<void>& published);
    void reject(Membership& membership, const client::Message& message, const std::string& why);

    BridgeContext& context_;
    std::size_t index_;
    const OutRule& rule_;
    std::shared_ptr<Membership> membership_;
    bool waits_for_room_ = false;
    std::uint64_t settled_count_ = 0;
};

}  // namespace mortar::mqtt
