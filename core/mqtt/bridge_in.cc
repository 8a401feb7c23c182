#include "core/mqtt/bridge_in.h"

#include <fmt/format.h>

#include <utility>

#include "core/mqtt/text.h"

namespace mortar::mqtt {

Inbound::Inbound(BridgeContext& context) : context_(context), rules_(context.config.in.size()) {
    for (std::size_t i = 0; i < rules_.size(); ++i) {
        rules_[i].subscriber = covering_rule(context.config, i);
        lanes_.try_emplace(context.config.in[i].topic);
    }
}

void Inbound::start(Group& group) {
    for (std::size_t i = 0; i < rules_.size(); ++i) {
        const std::vector<InRule>& in = context_.config.in;
        if (rules_[i].subscriber == i) {
            group.spawn("bridge.subscribe",
                        [this, &group, i](Fiber& fiber) { subscribe(fiber, group, i); });
        } else if (in[i].filter != in[rules_[i].subscriber].filter) {
            group.spawn("bridge.retire", [this, i](Fiber& fiber) { retire_filter(fiber, i); });
        }
    }
    for (auto& lane : lanes_) {
        group.spawn("bridge.store",
                    [this, &lane](Fiber& fiber) { store_all(fiber, lane.first, lane.second); });
    }
}

// Does not wait for the cluster, because the MQTT broker queues nothing before the subscription exists.
void Inbound::subscribe(Fiber& fiber, Group& group, std::size_t rule) {
    const std::string& filter = context_.config.in[rule].filter;
    const std::string action = "subscribe to " + filter;
    while (true) {
        const Result<void> subscribed = context_.session.subscribe(fiber, filter, 1);
        if (subscribed.ok()) break;
        if (fiber.is_cancelled() || context_.is_closing) return;
        if (is_subscribed(rule)) break;
        context_.refuse(action, subscribed.error());
        // Access rules may forbid a wide filter and allow the narrower ones.
        for (std::size_t i = 0; i < rules_.size(); ++i) {
            if (rules_[i].subscriber != rule || context_.config.in[i].filter == filter) continue;
            if (std::exchange(rules_[i].has_fallback, true)) continue;
            group.spawn("bridge.subscribe",
                        [this, &group, i](Fiber& own) { subscribe(own, group, i); });
        }
        if (!context_.pause(fiber)) return;
    }
    context_.resolve(action);
}

// The session may still have this filter from an earlier run, and some brokers send a copy for each matching filter.
void Inbound::retire_filter(Fiber& fiber, std::size_t rule) {
    Session& session = context_.session;
    const std::vector<InRule>& in = context_.config.in;
    MonoTime covered_since = context_.env.clock.now();
    std::uint64_t connection = 0;
    while (context_.pause(fiber)) {
        const MonoTime now = context_.env.clock.now();
        if (std::exchange(connection, session.stats().connections) != session.stats().connections ||
            !session.is_subscribed(in[rules_[rule].subscriber].filter))
            covered_since = now;
        const bool is_drained =
            !session.has_unacked() && now - rules_[rule].received_at >= REFUSED_PAUSE;
        if (now - covered_since >= REDUNDANT_FILTER_GRACE && is_drained &&
            session.unsubscribe(in[rule].filter))
            return;
    }
}

bool Inbound::is_subscribed(std::size_t rule) const {
    const std::vector<InRule>& in = context_.config.in;
    return context_.session.is_subscribed(in[rules_[rule].subscriber].filter) ||
           context_.session.is_subscribed(in[rule].filter);
}

const std::string* Inbound::missing_filter() const {
    for (std::size_t i = 0; i < rules_.size(); ++i)
        if (!is_subscribed(i)) return &context_.config.in[i].filter;
    return nullptr;
}

RuleActivity Inbound::activity(std::size_t rule) const {
    const InRule& in = context_.config.in[rule];
    RuleActivity activity{"", rules_[rule].progress};
    if (!rules_[rule].unstored.empty()) {
        activity.waits_for = fmt::format("the cluster to store {} messages in {}",
                                         rules_[rule].unstored.size(), in.topic);
    } else if (!is_subscribed(rule)) {
        activity.waits_for = "the subscription to " + in.filter;
    }
    return activity;
}

bool Inbound::should_store(const InRule* rule, const Received& message) {
    BridgeStatus& counters = context_.counters;
    if (rule == nullptr) {
        // The MQTT broker keeps the subscriptions of rules that were removed.
        ++counters.in_unmatched;
        context_.env.log.warn("bridge_no_rule", {{"mqtt_topic", std::string(message.topic)}});
    } else if (message.retain && !rule->retained) {
        ++counters.in_retained_skipped;
    } else if (message.payload.size() > wire::MAX_VALUE_LEN) {
        ++counters.in_too_large;
        context_.env.log.error("bridge_too_large",
                               {{"mqtt_topic", std::string(message.topic)},
                                {"bytes_max", std::to_string(wire::MAX_VALUE_LEN)}});
    } else if (message.ack_id == 0 && (qos0_waiting_ >= QOS0_WAITING_MAX ||
                                       qos0_waiting_bytes_ >= QOS0_WAITING_BYTES_MAX)) {
        ++counters.in_dropped;
    } else {
        return true;
    }
    return false;
}

void Inbound::on_message(const Received& message) {
    ++context_.counters.in_received;
    const std::vector<InRule>& in = context_.config.in;
    for (std::size_t i = 0; i < rules_.size(); ++i) {
        if (rules_[i].subscriber != i &&
            mqtt_matches(as_mqtt(without_share(in[i].filter)), as_mqtt(message.topic)))
            rules_[i].received_at = context_.env.clock.now();
    }
    const InRule* rule = find_rule(context_.config, message.topic);
    if (!should_store(rule, message)) return context_.session.ack(message.ack_id);
    if (message.ack_id == 0) {
        ++qos0_waiting_;
        qos0_waiting_bytes_ += message.payload.size();
    }
    auto incoming = std::make_shared<Incoming>(
        Incoming{++last_number_, static_cast<std::size_t>(rule - in.data()),
                 client::Outgoing{fill_key(rule->key, message.topic), std::string(message.payload)},
                 message.ack_id});
    if (rule->headers) {
        std::vector<wire::Header> headers =
            mqtt_headers(message.topic, message.qos, message.retain);
        const Result<ByteVector> encoded = wire::encode_headers(headers, message.payload.size());
        if (encoded.ok()) {
            incoming->message.headers = std::move(headers);
        } else {
            context_.env.log.warn("bridge_headers_omitted", {{"key", incoming->message.key},
                                                             {"reason", encoded.error().detail}});
        }
    }
    rules_[incoming->rule].unstored.insert(last_number_);
    Lane& lane = lanes_[rule->topic];
    lane.waiting.emplace(last_number_, std::move(incoming));
    lane.changed.notify_one();
}

void Inbound::store_all(Fiber& fiber, const std::string& topic, Lane& lane) {
    if (!context_.make_topic(fiber, topic)) return;
    while (true) {
        while ((lane.waiting.empty() && !lane.needs_pause) ||
               (lane.is_refused && lane.in_flight > 0)) {
            if (!lane.changed.wait(fiber).ok()) return;
        }
        if (std::exchange(lane.needs_pause, false)) {
            // The topic may have been deleted.
            if (!context_.pause(fiber) || !context_.make_topic(fiber, topic)) return;
            continue;
        }
        const std::shared_ptr<Incoming> incoming = lane.waiting.begin()->second;
        lane.waiting.erase(lane.waiting.begin());
        ++lane.in_flight;
        const Result<void> accepted = context_.producer.send_async(
            fiber, topic, incoming->message,
            [this, &lane, incoming](const Result<client::Published>& stored) {
                on_stored(lane, incoming, stored.ok() ? Result<void>() : stored.error());
            });
        if (fiber.is_cancelled()) return;
        if (!accepted.ok()) on_stored(lane, incoming, accepted);
    }
}

void Inbound::on_stored(Lane& lane, const std::shared_ptr<Incoming>& incoming,
                        const Result<void>& stored) {
    const std::string& topic = context_.config.in[incoming->rule].topic;
    --lane.in_flight;
    if (!stored.ok()) {
        if (context_.is_closing) return;
        if (!std::exchange(lane.needs_pause, true))
            context_.refuse("store in " + topic, stored.error());
        lane.is_refused = true;
        lane.waiting.emplace(incoming->number, incoming);
        lane.changed.notify_one();
        return;
    }
    ++context_.counters.in_stored;
    context_.session.ack(incoming->ack_id);
    if (incoming->ack_id == 0) {
        --qos0_waiting_;
        qos0_waiting_bytes_ -= incoming->message.value.size();
    }
    Rule& rule = rules_[incoming->rule];
    if (*rule.unstored.begin() == incoming->number) ++rule.progress;
    rule.unstored.erase(incoming->number);
    if (!lane.is_refused) return;
    if (!lane.needs_pause) {
        lane.is_refused = false;
        context_.resolve("store in " + topic);
    }
    lane.changed.notify_one();
}

}  // namespace mortar::mqtt
