#include "core/mqtt/bridge.h"

#include <fmt/format.h>

#include <utility>

#include "core/fiber/deadline.h"
#include "core/meta/catalog.h"
#include "core/wire/messages.h"

namespace mortar::mqtt {

namespace {

// A message that waits for the cluster is not given up: the MQTT broker has its PUBACK only then.
constexpr Duration FOR_EVER = seconds(10LL * 365 * 24 * 3600);
// Whatever the cluster holds can go out, and what is left of a payload that was cut is still too large for the cluster.
constexpr std::size_t PACKET_BYTES_MAX = wire::MAX_VALUE_LEN + MQTT_TEXT_BYTES_MAX + 16;
// Type, remaining length, length of the topic, packet id.
constexpr std::size_t PUBLISH_HEAD_BYTES_MAX = 9;

client::LinkOptions link_options(const BridgeConfig& config, const std::string& token,
                                 std::string rng_name) {
    client::LinkOptions options;
    options.addresses = config.addresses;
    options.token = token;
    options.rng_name = std::move(rng_name);
    return options;
}

client::ProducerOptions producer_options() {
    client::ProducerOptions options;
    options.delivery_timeout = FOR_EVER;
    return options;
}

SessionOptions session_options(const BridgeConfig& config, std::optional<std::string> password) {
    SessionOptions options;
    options.addresses = config.mqtt_addresses;
    options.client_id = config.client_id;
    if (!config.user.empty()) options.user = config.user;
    options.password = std::move(password);
    options.keepalive_s = config.keepalive_s;
    options.clean_session = false;
    options.manual_ack = true;
    options.cut_payloads = true;
    options.packet_bytes_max = PACKET_BYTES_MAX;
    options.rng_name = "bridge.mqtt";
    return options;
}

std::string storing(const InRule& rule) {
    return "store in " + rule.topic;
}

}  // namespace

Bridge::Bridge(const client::ClientEnv& env, Net& mqtt_net, BridgeConfig config, std::string token,
               std::optional<std::string> password)
    : env_(env),
      config_(std::move(config)),
      token_(std::move(token)),
      producer_(env, link_options(config_, token_, "bridge.producer"), producer_options()),
      session_({env.clock, env.scheduler, mqtt_net, env.rng, env.log},
               session_options(config_, std::move(password)),
               [this](const Received& message) { on_message(message); }),
      group_(env.scheduler) {
    for (const OutRule& rule : config_.out)
        outlets_.push_back({&rule, nullptr});
}

void Bridge::start() {
    producer_.start();
    session_.start();
    group_.spawn("bridge.store", [this](Fiber& fiber) { store_all(fiber); });
    for (const InRule& rule : config_.in)
        group_.spawn("bridge.subscribe", [this, &rule](Fiber& fiber) { subscribe(fiber, rule); });
    for (Outlet& outlet : outlets_) {
        group_.spawn("bridge.publish",
                     [this, &outlet](Fiber& fiber) { publish_all(fiber, outlet); });
    }
}

BridgeStatus Bridge::status() {
    BridgeStatus status = status_;
    status.is_mqtt_connected = session_.is_connected();
    status.is_cluster_connected = producer_.link().is_up();
    if (!troubles_.empty()) status.trouble = troubles_.begin()->second;
    status.fatal = producer_.link().fatal_error();
    return status;
}

// --- in

// Without waiting for the cluster: the MQTT broker keeps nothing for who has not subscribed.
void Bridge::subscribe(Fiber& fiber, const InRule& rule) {
    const std::string what = "subscribe to " + rule.filter;
    while (true) {
        const Result<void> subscribed = session_.subscribe(fiber, rule.filter, 1);
        if (subscribed.ok()) break;
        if (fiber.is_cancelled() || is_closing_) return;
        refuse(what, subscribed.error());
        if (!pause(fiber)) return;
    }
    troubles_.erase(what);
    make_topic(fiber, rule.topic);
}

void Bridge::on_message(const Received& message) {
    ++status_.in_received;
    const InRule* found = find_rule(config_, message.topic);
    if (found == nullptr) {
        // The MQTT broker keeps subscriptions of former rules.
        ++status_.in_unmatched;
        env_.log.warn("bridge_no_rule", {{"mqtt_topic", std::string(message.topic)}});
        if (message.ack_id != 0) session_.ack(message.ack_id);
        return;
    }
    if (message.payload.size() > wire::MAX_VALUE_LEN) {
        ++status_.in_too_large;
        env_.log.error("bridge_too_large", {{"mqtt_topic", std::string(message.topic)},
                                            {"bytes_max", std::to_string(wire::MAX_VALUE_LEN)}});
        if (message.ack_id != 0) session_.ack(message.ack_id);
        return;
    }
    if (message.ack_id == 0) {
        if (qos0_waiting_ >= QOS0_WAITING_MAX || qos0_waiting_bytes_ >= QOS0_WAITING_BYTES_MAX) {
            ++status_.in_dropped;
            return;
        }
        ++qos0_waiting_;
        qos0_waiting_bytes_ += message.payload.size();
    }
    waiting_.push_back(std::make_shared<Incoming>(
        Incoming{found, std::string(message.topic), std::string(message.payload), message.ack_id}));
    arrived_.notify_one();
}

void Bridge::store_all(Fiber& fiber) {
    while (true) {
        while (waiting_.empty()) {
            if (!arrived_.wait(fiber).ok()) return;
        }
        const std::shared_ptr<Incoming> message = std::move(waiting_.front());
        waiting_.pop_front();
        store(fiber, message);
        if (fiber.is_cancelled()) return;
    }
}

void Bridge::store(Fiber& fiber, const std::shared_ptr<Incoming>& message) {
    if (!made_.contains(message->rule->topic) && !make_topic(fiber, message->rule->topic)) return;
    // Perhaps its topic was deleted. Those that were refused together wait together.
    if (message->retry_at && !(env_.scheduler.sleep_until(fiber, *message->retry_at).ok() &&
                               make_topic(fiber, message->rule->topic)))
        return;
    const auto done = [this, message](const Result<client::Published>& stored) {
        if (message->ack_id == 0) {
            --qos0_waiting_;
            qos0_waiting_bytes_ -= message->payload.size();
        }
        if (stored.ok()) {
            ++status_.in_stored;
            if (!troubles_.empty()) troubles_.erase(storing(*message->rule));
            if (message->ack_id != 0) session_.ack(message->ack_id);
            return;
        }
        if (is_closing_) return;  // the MQTT broker sends it again
        refuse(storing(*message->rule), stored.error());
        if (message->ack_id == 0) return;
        message->retry_at = deadline_after(env_.clock, REFUSED_PAUSE);
        waiting_.push_back(message);
        arrived_.notify_one();
    };
    while (true) {
        const Result<void> accepted = producer_.publish_async(
            fiber, message->rule->topic, fill_key(message->rule->key, message->mqtt_topic),
            message->payload, done);
        if (accepted.ok() || fiber.is_cancelled() || is_closing_) return;
        refuse(storing(*message->rule), accepted.error());
        if (!pause(fiber) || !make_topic(fiber, message->rule->topic)) return;
    }
}

// --- out

void Bridge::publish_all(Fiber& fiber, Outlet& outlet) {
    const std::string what =
        fmt::format("consume {} as {}", outlet.rule->topic, outlet.rule->group);
    // A topic of dead letters comes with its source.
    std::string source = outlet.rule->topic;
    if (source.ends_with(DLQ_SUFFIX)) source.resize(source.size() - DLQ_SUFFIX.size());
    while (make_topic(fiber, source)) {
        client::ConsumerOptions options;
        options.topic = outlet.rule->topic;
        options.group = outlet.rule->group;
        options.lease = milliseconds(config_.delivery_lease_ms);
        outlet.consumer = std::make_shared<client::Consumer>(
            env_,
            link_options(config_, token_, "bridge.consumer." + options.topic + "." + options.group),
            options);
        outlet.consumer->start();
        const Error why = publish_each(fiber, outlet, what);
        if (fiber.is_cancelled() || is_closing_) return;
        refuse(what, why);
        if (!pause(fiber)) return;
        // Nothing of it may be settled any more: what the MQTT broker still acknowledges comes again.
        outlet.consumer->close(fiber);
    }
}

Error Bridge::publish_each(Fiber& fiber, Outlet& outlet, const std::string& what) {
    while (true) {
        // That the group is joined again must show without a message, too.
        const MonoTime deadline =
            troubles_.contains(what) ? deadline_after(env_.clock, REFUSED_PAUSE) : NEVER;
        Result<client::Message> message = outlet.consumer->next(fiber, deadline);
        if (!message.ok() && !message.is(ErrorCode::TIMED_OUT)) return std::move(message).error();
        if (outlet.consumer->stats().subscriptions > 0) troubles_.erase(what);
        if (message.ok()) publish(fiber, outlet, std::move(*message));
    }
}

void Bridge::publish(Fiber& fiber, Outlet& outlet, client::Message message) {
    ++status_.out_received;
    const std::shared_ptr<client::Consumer> consumer = outlet.consumer;
    std::string payload = std::exchange(message.value, {});
    std::string mqtt_topic = fill_mqtt_topic(outlet.rule->mqtt_topic, outlet.rule->topic,
                                             message.partition.value, message.key);
    if (PUBLISH_HEAD_BYTES_MAX + mqtt_topic.size() + payload.size() > config_.packet_bytes_max)
        return reject(outlet, message, "it is larger than mqtt.packet_bytes_max");
    const auto done = [this, consumer, message](const Result<void>& published) {
        if (!published.ok()) return;  // closed: it comes again
        ++status_.out_published;
        consumer->ack(message);
    };
    while (session_.wait_for_room(fiber).ok()) {
        const Result<void> accepted =
            session_.publish_async(mqtt_topic, payload, 1, outlet.rule->retain, done);
        if (accepted.ok()) return;
        if (accepted.is(ErrorCode::LIMIT_REACHED)) continue;
        if (is_closing_) return;
        return reject(outlet, message, accepted.error().detail);
    }
}

void Bridge::reject(Outlet& outlet, const client::Message& message, const std::string& why) {
    ++status_.out_rejected;
    env_.log.warn("bridge_rejected", {{"topic", outlet.rule->topic}, {"reason", why}});
    outlet.consumer->nack(message, wire::NackReason::REJECT);
}

// --- both

bool Bridge::make_topic(Fiber& fiber, const std::string& topic) {
    const std::string what = "create topic " + topic;
    while (true) {
        const auto made = client::create_topic(fiber, env_, producer_.link(), topic, 0,
                                               deadline_after(env_.clock, seconds(30)));
        if (made.ok()) {
            made_.insert(topic);
            troubles_.erase(what);
            return true;
        }
        if (fiber.is_cancelled() || is_closing_) return false;
        refuse(what, made.error());
        if (!pause(fiber)) return false;
    }
}

void Bridge::refuse(std::string what, const Error& why) {
    ++status_.refusals;
    troubles_[what] = fmt::format("cannot {}: {}", what, why.to_string());
    env_.log.error("bridge_refused", {{"what", std::move(what)}, {"reason", why.to_string()}});
}

bool Bridge::pause(Fiber& fiber) {
    return env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, REFUSED_PAUSE)).ok();
}

void Bridge::close(Fiber& fiber, MonoTime deadline) {
    is_closing_ = true;
    group_.cancel_and_join(fiber);
    (void)producer_.flush(fiber, deadline);
    session_.close(fiber, deadline);
    for (Outlet& outlet : outlets_)
        if (outlet.consumer != nullptr) outlet.consumer->close(fiber);
    producer_.close(fiber);
}

}  // namespace mortar::mqtt
