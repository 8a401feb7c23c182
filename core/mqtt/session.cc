#include "core/mqtt/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/mqtt/text.h"

namespace mortar::mqtt {

namespace {

// The reader cannot be woken when a response becomes due, so it checks this often.
constexpr Duration CHECK_INTERVAL = milliseconds(500);
// A written message may still be in socket buffers. Its PUBACK gets extra time for this many bytes at this rate.
constexpr std::size_t SOCKET_BUFFER_BYTES = 4 * 1024 * 1024;
constexpr std::size_t SLOW_LINK_BYTES_PER_MS = 64;
// Unless the broker refuses the client, pauses between attempts stay below twice this.
constexpr Duration RETRY_PAUSE_BASE = seconds(1);
// For the broker to close behind a DISCONNECT.
constexpr Duration DRAIN_MAX = seconds(2);
// What Mosquitto takes.
constexpr std::ptrdiff_t TOPIC_SLASHES_MAX = 200;

// [1.5.3]: a broker may close the connection over it, each time that it comes. topic is UTF-8.
bool may_offend(std::string_view topic) {
    for (std::size_t i = 0; i < topic.size();) {
        const auto lead = static_cast<std::uint8_t>(topic[i++]);
        const int length = std::countl_one(lead);
        std::uint32_t code = lead & (0x7fu >> length);
        for (int more = 1; more < length && i < topic.size(); ++more)
            code = code << 6 | (static_cast<std::uint8_t>(topic[i++]) & 0x3fu);
        const bool is_control = code < 0x20 || (code >= 0x7f && code < 0xa0);
        const bool is_noncharacter = (code >= 0xfdd0 && code < 0xfdf0) || (code & 0xffff) >= 0xfffe;
        if (is_control || is_noncharacter) return true;
    }
    return std::count(topic.begin(), topic.end(), '/') > TOPIC_SLASHES_MAX;
}

Outbox::Ending ending_of(const Error& why) {
    switch (why.code) {
        case ErrorCode::TIMED_OUT:
            return Outbox::Ending::SILENT;
        // The session itself ended the connection, because of a subscription or a received packet.
        case ErrorCode::PERMISSION_DENIED:
        case ErrorCode::LIMIT_REACHED:
        case ErrorCode::MALFORMED_PAYLOAD:
            return Outbox::Ending::UNRELATED;
        default:
            return Outbox::Ending::CLOSED;
    }
}

Connection::Options connection_options(const SessionOptions& options) {
    using Oversize = Connection::Oversize;
    const Oversize oversize = options.receive_any_size ? Oversize::RECEIVE
                              : options.cut_payloads   ? Oversize::TRUNCATE
                                                       : Oversize::DISCONNECT;
    return {options.packet_bytes_max, oversize, options.response_timeout};
}

}  // namespace

Session::Session(const client::ClientEnv& env, SessionOptions options, Handler handler)
    : env_(env),
      options_(std::move(options)),
      handler_(std::move(handler)),
      route_(client::split_addresses(options_.addresses), env.rng.stream(options_.rng_name)),
      group_(env.scheduler),
      connection_(env.clock, connection_options(options_),
                  [this](const MqttPacket& packet) { on_packet(packet); }),
      inbox_(options_.unacked_count_max, options_.unacked_bytes_max, !options_.clean_session),
      outbox_(options_.window) {}

void Session::start() {
    MORTAR_ASSERT(!started_);
    started_ = true;
    group_.spawn("mqtt.session", [this](Fiber& fiber) { run(fiber); });
}

void Session::run(Fiber& fiber) {
    while (true) {
        const client::Route::Attempt attempt = route_.next();
        Duration pause = attempt.pause;
        if (!refusal_ && pause > RETRY_PAUSE_BASE)
            pause = RETRY_PAUSE_BASE + nanoseconds(pause.ns % RETRY_PAUSE_BASE.ns);
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause)).ok()) return;
        const std::uint64_t connections_before = stats_.connections;
        const MonoTime began = env_.clock.now();
        Error why = connect_and_serve(fiber, attempt.address);
        if (closed_ || fiber.is_cancelled()) return;

        client::Route::Ending ending;
        ending.was_good = stats_.connections > connections_before;
        ending.was_short = env_.clock.now() - began < SESSION_PROVEN_AFTER;
        route_.on_end(ending);
        env_.log.warn(ending.was_good ? "mqtt_disconnected" : "mqtt_not_connected",
                      {{"broker", attempt.address}, {"reason", why.detail}});
        why.detail = fmt::format("{}: {}", attempt.address, why.detail);
        if (connection_.client()->error == MQTT_CONNECT_REFUSED) refusal_ = why;
        if (ending.was_good) {
            short_connections_ = ending.was_short ? short_connections_ + 1 : 0;
            last_disconnect_ = why;
        }
        outbox_.on_disconnect(ending_of(why), env_.clock.now());
        last_error_ = std::move(why);
        complete_publishes();
        changed_.notify_all();
        while (waits_.paused_at && !inbox_.is_half_free()) {
            if (!acked_.wait(fiber).ok()) return;
        }
    }
}

std::optional<Error> Session::instability() const {
    const bool has_lasted =
        is_connected() && env_.clock.now() - connection_.opened_at() >= SESSION_PROVEN_AFTER;
    if (short_connections_ < UNSTABLE_CONNECTIONS || has_lasted) return std::nullopt;
    return last_disconnect_;
}

Error Session::connect_and_serve(Fiber& fiber, const std::string& address) {
    connection_.reset();
    waits_ = {};
    auto conn =
        env_.net.connect(fiber, address, deadline_after(env_.clock, options_.connect_timeout));
    if (!conn.ok()) return std::move(conn).error();
    connection_.open(std::move(*conn));
    waits_.connack_since = response_clock();
    inbox_.begin_connection();
    Group writing(env_.scheduler);
    writing.spawn("mqtt.write", [this](Fiber& writer) { write_out(writer); });
    const Result<void> said = send_connect();
    Error why = said.ok() ? serve(fiber) : said.error();
    connection_.close();
    // Only changes the client's state, if the session ended the connection.
    (void)mqtt_client_disconnect(connection_.client(), now_ms());
    writing.cancel_and_join(fiber);
    return why;
}

Result<void> Session::send_connect() {
    MqttConnect connect{};
    connect.client_id = as_mqtt(options_.client_id);
    connect.clean_session = options_.clean_session;
    connect.keepalive_s = options_.keepalive_s;
    MqttBytes user{};
    MqttBytes password{};
    MqttPublish will{};
    if (options_.user) {
        user = as_mqtt(*options_.user);
        connect.user = &user;
    }
    if (options_.password) {
        password = as_mqtt(*options_.password);
        connect.password = &password;
    }
    if (options_.will) {
        will.topic = as_mqtt(options_.will->topic);
        will.payload = as_mqtt(options_.will->payload);
        will.qos = options_.will->qos;
        will.retain = options_.will->retain;
        connect.will = &will;
    }
    const MqttResult result = mqtt_client_connect(connection_.client(), &connect, now_ms());
    mqtt_client_delegate_messages(connection_.client());
    if (result == MQTT_OK) return {};
    return make_error(
        ErrorCode::INVALID_ARGUMENT,
        "client id, user, password and will do not make a CONNECT: a password needs a user, a "
        "session that is kept needs a client id, a will needs a topic without wildcards");
}

// Reads, and calls the client when bytes came or its time has come.
Error Session::serve(Fiber& fiber) {
    while (!closed_) {
        const Result<void> driven = drive();
        if (!driven.ok()) return driven.error();
        const bool is_reading = mqtt_client_is_reading(connection_.client());
        if (is_reading && connection_.has_unprocessed()) continue;
        const Result<void> waited = is_reading ? read_some(fiber) : wait_while_paused(fiber);
        if (!waited.ok()) return waited.error();
    }
    Error why = connection_.drain(fiber);
    changed_.notify_all();
    return why;
}

Result<void> Session::wait_while_paused(Fiber& fiber) {
    const MonoTime began = env_.clock.now();
    if (const std::optional<Error>& why = connection_.broken()) return *why;
    const MonoTime paused_at = waits_.paused_at.value_or(began);
    waits_.paused_at = paused_at;
    if (!options_.clean_session && began - paused_at >= READ_PAUSE_MAX) {
        return make_error(ErrorCode::LIMIT_REACHED,
                          "disconnected until the received messages have been processed");
    }
    const Result<void> waited = acked_.wait(fiber, next_deadline());
    if (waited.is(ErrorCode::CANCELLED)) return waited.error();
    connection_.note_paused_since(began);
    return {};
}

Result<void> Session::read_some(Fiber& fiber) {
    waits_.paused_at.reset();
    const Result<bool> has_read = connection_.read(fiber, next_deadline());
    if (has_read.is(ErrorCode::TIMED_OUT)) return check_responses();
    if (!has_read.ok()) return has_read.error();
    if (!*has_read || closed_) return {};
    // What has arrived counts before any deadline, however late it was read.
    MORTAR_TRY(drive());
    return check_responses();
}

Result<void> Session::check_responses() const {
    if (closed_) return {};
    const auto check = [this](MonoTime since, std::string_view response,
                              std::string_view topic = {}) -> Result<void> {
        if (response_clock() - since < options_.response_timeout) return {};
        return make_error(ErrorCode::TIMED_OUT,
                          fmt::format("no {}{} within {} s", response,
                                      topic.empty() ? "" : fmt::format(" for '{}'", topic),
                                      options_.response_timeout.to_ms() / 1000));
    };
    if (connection_.client()->state == MQTT_CONNECTING)
        return check(waits_.connack_since, "CONNACK");
    for (const auto& [text, filter] : filters_) {
        if (filter.state == Filter::State::ASKED && !filter.is_optional)
            MORTAR_TRY(check(filter.asked_at, "SUBACK", text));
    }
    if (waits_.probe_since && !connection_.client()->was_ping_answered)
        MORTAR_TRY(check(*waits_.probe_since, "PINGRESP"));
    const Outbox::Message* oldest = outbox_.oldest_in_flight();
    if (oldest == nullptr) return {};
    const Duration extra = milliseconds(static_cast<std::int64_t>(
        std::min(oldest->size_bytes, SOCKET_BUFFER_BYTES) / SLOW_LINK_BYTES_PER_MS));
    return check(waits_.puback_since + extra, "PUBACK", oldest->topic);
}

void Session::ping_if_needed() {
    const bool needs_probe =
        outbox_.has_suspects() && !connection_.client()->was_ping_answered && !waits_.probe_since;
    // The client pings only when it has sent nothing, so a stream of QoS 0 would hide a dead broker.
    const bool is_silent =
        options_.keepalive_s > 0 && !connection_.client()->is_pinging &&
        outbox_.oldest_in_flight() == nullptr &&
        env_.clock.now() - connection_.heard_at() >= seconds(options_.keepalive_s);
    if (!needs_probe && !is_silent) return;
    if (mqtt_client_ping(connection_.client(), now_ms()) == MQTT_OK && needs_probe)
        waits_.probe_since = response_clock();
}

// Whatever has gathered goes in one write.
void Session::write_out(Fiber& fiber) {
    while (connection_.wait_for_unsent(fiber).ok()) {
        const Result<void> written = connection_.write_unsent(fiber);
        changed_.notify_all();
        const bool is_over =
            connection_.client()->state == MQTT_DISCONNECTED;  // and this was the goodbye
        if (written.ok() && (is_over || drive().ok())) continue;
        connection_.close();  // the reader finds out why
        return;
    }
}

Result<void> Session::drive() {
    mqtt_client_pause(connection_.client(), inbox_.is_full());
    Result<void> processed = connection_.process();
    if (processed.ok()) send_waiting();
    complete_publishes();
    return processed;
}

MonoTime Session::next_deadline() const {
    const std::uint64_t at_ms = mqtt_client_next_deadline(connection_.client(), now_ms());
    const MonoTime check_at = deadline_after(env_.clock, CHECK_INTERVAL);
    if (at_ms == UINT64_MAX) return check_at;
    return std::min(check_at, MonoTime() + milliseconds(static_cast<std::int64_t>(at_ms)));
}

void Session::on_packet(const MqttPacket& packet) {
    switch (packet.type) {
        case MQTT_CONNACK:
            on_connack(packet.session_present);
            break;
        case MQTT_PUBLISH:
            on_message(packet.publish);
            break;
        case MQTT_PUBACK:
            if (outbox_.on_puback(packet.packet_id)) waits_.puback_since = response_clock();
            break;
        case MQTT_SUBACK:
            on_suback(packet);
            break;
        default:
            break;
    }
}

void Session::on_connack(bool session_present) {
    ++stats_.connections;
    last_error_.reset();
    refusal_.reset();
    env_.log.info("mqtt_connected", {{"session", session_present ? "kept" : "new"}});
    if (!session_present) note_missing_session();
    std::erase_if(filters_, [](const auto& each) {
        const Filter& filter = each.second;
        return filter.is_optional &&
               (filter.state == Filter::State::REFUSED ||
                (filter.state == Filter::State::ASKED && !filter.was_granted));
    });
    // A session may be present without its subscriptions: an unanswered CONNECT created it, or it comes from an older save.
    for (auto& [text, filter] : filters_)
        filter.state = Filter::State::WANTED;
    changed_.notify_all();
}

void Session::note_missing_session() {
    inbox_.forget_session();
    if (options_.clean_session) return;
    if (stats_.connections == 1) stats_.began_without_session = true;
    const auto had_queue = [](const auto& each) {
        return each.second.was_granted && each.second.qos > 0;
    };
    if (std::ranges::none_of(filters_, had_queue)) return;
    ++stats_.sessions_lost;
    env_.log.warn(
        "mqtt_session_lost",
        {{"reason", "the broker forgot this session and the messages queued for it"},
         {"advice", "in Mosquitto, set persistence true and no persistent_client_expiration"}});
}

void Session::send_waiting() {
    if (!is_connected()) return;
    send_pubacks();
    send_subscriptions();
    ping_if_needed();
    while (Outbox::Message* message =
               outbox_.next(connection_.client()->was_ping_answered, env_.clock.now())) {
        if (!send_message(*message)) break;
    }
}

bool Session::send_message(Outbox::Message& message) {
    const bool is_again = message.packet_id != 0;
    const std::uint16_t packet_id =
        message.qos > 0 && !is_again ? next_packet_id() : message.packet_id;
    const MqttPublish publish{
        as_mqtt(message.topic), as_mqtt(message.payload), packet_id, message.qos, is_again,
        message.retain};
    if (mqtt_client_publish(connection_.client(), &publish, now_ms()) != MQTT_OK) return false;
    if (is_again) ++stats_.resent;
    if (outbox_.oldest_in_flight() == nullptr) waits_.puback_since = response_clock();
    outbox_.on_sent(message, packet_id);
    return true;
}

std::uint16_t Session::next_packet_id() {
    do {
        ++last_packet_id_;
    } while (last_packet_id_ == 0 || outbox_.uses(last_packet_id_));
    return last_packet_id_;
}

void Session::complete_publishes() {
    const std::size_t size_before = outbox_.size();
    const std::size_t published = outbox_.complete();
    stats_.published += published;
    if (published > 0 || outbox_.size() != size_before) changed_.notify_all();
}

void Session::on_message(const MqttPublish& message) {
    ++stats_.received;
    waits_.paused_at.reset();
    const Inbox::Arrival arrival = inbox_.add(message);
    if (!arrival.is_new) {
        ++stats_.joined;
        return;
    }
    if (handler_) {
        handler_({as_view(message.topic), as_view(message.payload), message.qos, message.retain,
                  message.dup, options_.manual_ack ? arrival.ack_id : 0});
    }
    if (!options_.manual_ack) ack(arrival.ack_id);
    mqtt_client_pause(connection_.client(), inbox_.is_full());
}

void Session::ack(std::uint64_t ack_id) {
    inbox_.ack(ack_id);
    send_pubacks();
    acked_.notify_all();
}

void Session::send_pubacks() {
    while (const std::optional<std::uint16_t> packet_id = inbox_.due_puback()) {
        if (mqtt_client_puback(connection_.client(), *packet_id, now_ms()) != MQTT_OK) return;
        inbox_.pop_puback();
    }
}

void Session::send_subscriptions() {
    for (auto& [text, filter] : filters_) {
        if (filter.state != Filter::State::WANTED) continue;
        const std::uint16_t packet_id = next_packet_id();
        const MqttSubscription subscription{as_mqtt(text), filter.qos};
        // No room now: an answer makes some.
        if (mqtt_client_subscribe(connection_.client(), packet_id, &subscription, 1, now_ms()) !=
            MQTT_OK)
            return;
        filter.packet_id = packet_id;
        filter.state = Filter::State::ASKED;
        filter.asked_at = response_clock();
    }
}

void Session::on_suback(const MqttPacket& packet) {
    for (auto& [text, filter] : filters_) {
        if (filter.state != Filter::State::ASKED || filter.packet_id != packet.packet_id) continue;
        const auto granted = static_cast<std::uint8_t>(as_view(packet.return_codes).front());
        filter.state = granted > 2 ? Filter::State::REFUSED : Filter::State::GRANTED;
        if (granted > 2 && !filter.is_optional) {
            env_.log.warn("mqtt_subscription_refused", {{"filter", text}});
            // Nobody waits for this answer. To go on would be to miss messages and look healthy: try again, with pauses.
            if (filter.was_granted) {
                connection_.fail(make_error(
                    ErrorCode::PERMISSION_DENIED,
                    fmt::format("the broker refuses the subscription to '{}' that it had granted",
                                text)));
            }
        }
        filter.was_granted = filter.was_granted || granted <= 2;
        if (granted < filter.qos) env_.log.warn("mqtt_qos_lowered", {{"filter", text}});
    }
    changed_.notify_all();
}

Result<void> Session::subscribe(Fiber& fiber, std::string filter, std::uint8_t qos,
                                MonoTime deadline) {
    if (!mqtt_is_filter(as_mqtt(filter)) || qos > 1) {
        return make_error(
            ErrorCode::INVALID_ARGUMENT,
            fmt::format("cannot subscribe to '{}' with QoS {}: + and # stand for whole levels, # "
                        "last; QoS is 0 or 1",
                        filter, qos));
    }
    filters_[filter] = {qos, Filter::State::WANTED, 0, false};
    send_waiting();
    while (true) {
        const auto found = filters_.find(filter);
        if (found == filters_.end() || closed_)
            return make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
        if (found->second.state == Filter::State::GRANTED) return {};
        if (found->second.state == Filter::State::REFUSED) {
            filters_.erase(found);
            return make_error(ErrorCode::PERMISSION_DENIED,
                              fmt::format("the broker refuses a subscription to '{}'", filter));
        }
        MORTAR_TRY(changed_.wait(fiber, deadline));
    }
}

void Session::subscribe_if_allowed(std::string filter) {
    MORTAR_ASSERT(mqtt_is_filter(as_mqtt(filter)));
    filters_.try_emplace(std::move(filter), Filter{.is_optional = true});
    send_waiting();
}

bool Session::is_subscribed(const std::string& filter) const {
    const auto found = filters_.find(filter);
    return is_connected() && found != filters_.end() &&
           found->second.state == Filter::State::GRANTED;
}

bool Session::unsubscribe(const std::string& filter) {
    const MqttBytes bytes = as_mqtt(filter);
    if (mqtt_client_unsubscribe(connection_.client(), next_packet_id(), &bytes, 1, now_ms()) !=
        MQTT_OK)
        return false;
    filters_.erase(filter);
    changed_.notify_all();
    return true;
}

Result<void> Session::wait_connected(Fiber& fiber, MonoTime deadline) {
    while (!is_connected()) {
        if (closed_) return make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
        if (refusal_) return *refusal_;
        const Result<void> waited = changed_.wait(fiber, deadline);
        if (waited.is(ErrorCode::TIMED_OUT)) {
            if (last_error_) return *last_error_;
            return make_error(ErrorCode::TIMED_OUT,
                              fmt::format("no answer from {}", options_.addresses.front()));
        }
        if (!waited.ok()) return waited;
    }
    return {};
}

Result<void> Session::publish_async(std::string topic, std::string payload, std::uint8_t qos,
                                    bool retain, Done done) {
    if (!accepts_) return make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
    const MqttPublish publish{as_mqtt(topic), as_mqtt(payload), 1, qos, false, retain};
    std::size_t size = 0;
    if (mqtt_encode_publish(nullptr, 0, &publish, &size) != MQTT_BUFSIZE || may_offend(topic)) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          fmt::format("cannot publish to '{}' with QoS {}: a topic is not empty, "
                                      "is UTF-8 and has no + and #, nor control characters or "
                                      "noncharacters, and at most {} slashes; QoS is 0 or 1",
                                      topic, qos, TOPIC_SLASHES_MAX));
    }
    if (size > options_.packet_bytes_max) {
        return make_error(
            ErrorCode::INVALID_ARGUMENT,
            fmt::format("a packet of {} bytes; the limit is {}", size, options_.packet_bytes_max));
    }
    if (!has_room())
        return make_error(ErrorCode::LIMIT_REACHED, "too many messages wait for the broker");
    outbox_.add({std::move(topic), std::move(payload), qos, retain, size, std::move(done)});
    send_waiting();
    return {};
}

Result<void> Session::publish(Fiber& fiber, std::string topic, std::string payload,
                              std::uint8_t qos, bool retain, MonoTime deadline) {
    struct Waiter {
        Event answered;
        std::optional<Result<void>> result;
    };
    const auto waiter = std::make_shared<Waiter>();
    MORTAR_TRY(publish_async(std::move(topic), std::move(payload), qos, retain,
                             [waiter](Result<void> result) {
                                 waiter->result = std::move(result);
                                 waiter->answered.notify_all();
                             }));
    while (!waiter->result)
        MORTAR_TRY(waiter->answered.wait(fiber, deadline));
    return *waiter->result;
}

Result<void> Session::wait_for_room(Fiber& fiber, MonoTime deadline) {
    while (!has_room() && accepts_)
        MORTAR_TRY(changed_.wait(fiber, deadline));
    return {};
}

void Session::cancel_publishes() {
    MORTAR_ASSERT(!is_connected());
    outbox_.cancel(make_error(ErrorCode::CONNECTION_CLOSED, "the broker is not connected"));
    changed_.notify_all();
}

void Session::accept_no_more() {
    accepts_ = false;
    changed_.notify_all();
}

void Session::close(Fiber& fiber, MonoTime deadline) {
    if (closed_) return;
    accept_no_more();
    // QoS 0 is done once the client has it; a large one leaves in pieces.
    const auto is_under_way = [this] {
        return outbox_.size() > 0 ||
               (is_connected() && mqtt_client_unsent_bytes(connection_.client()) > 0);
    };
    while (is_under_way() && changed_.wait(fiber, deadline).ok()) {
    }
    closed_ = true;
    acked_.notify_all();
    if (mqtt_client_disconnect(connection_.client(), now_ms()) == MQTT_OK) {
        while (!connection_.is_flushed() && !connection_.broken() &&
               changed_.wait(fiber, deadline).ok()) {
        }
        deadline = std::min(deadline, deadline_after(env_.clock, DRAIN_MAX));
        while (!connection_.broken() && changed_.wait(fiber, deadline).ok()) {
        }
    }
    group_.cancel_and_join(fiber);
    outbox_.cancel(make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed"));
    changed_.notify_all();
}

}  // namespace mortar::mqtt
