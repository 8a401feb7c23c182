#include "core/mqtt/loss_watch.h"

#include <string>
#include <utility>

#include "core/base/quantity.h"

namespace mortar::mqtt {

void LossWatch::start() {
    if (context_.session.stats().began_without_session) {
        context_.counters.began_without_session = true;
        context_.env.log.warn(
            "mqtt_session_new",
            {{"client_id", context_.config.client_id},
             {"reason",
              "the MQTT broker had no session for the bridge; unless this is its first start, "
              "messages published while it was down are lost"}});
    }
    // A rule that covers the topic has a subscription of its own, which stop must not remove.
    is_watching_ =
        context_.config.watch_drops && find_rule(context_.config, DROPPED_COUNT_TOPIC) == nullptr;
    if (is_watching_) context_.session.subscribe_if_allowed(std::string(DROPPED_COUNT_TOPIC));
}

bool LossWatch::take(const Received& message) {
    if (message.topic != DROPPED_COUNT_TOPIC) return false;
    if (const Result<std::uint64_t> count = parse_whole_number(message.payload); count.ok()) {
        const std::uint64_t before =
            std::exchange(context_.counters.broker_dropped, *count).value_or(0);
        if (*count != before && *count > 0) {
            context_.env.log.warn(
                "mqtt_broker_dropped",
                {{"total", std::to_string(*count)},
                 {"reason",
                  "the MQTT broker has dropped messages since its start, for the bridge or for "
                  "other clients; its log names them"},
                 {"advice", "in Mosquitto, set max_queued_messages 0"}});
        }
    }
    if (find_rule(context_.config, message.topic) != nullptr) return false;
    context_.session.ack(message.ack_id);
    return true;
}

void LossWatch::stop() {
    const std::string topic(DROPPED_COUNT_TOPIC);
    if (is_watching_ && context_.session.is_subscribed(topic))
        (void)context_.session.unsubscribe(topic);
}

}  // namespace mortar::mqtt
