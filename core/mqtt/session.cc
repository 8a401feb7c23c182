#include "core/mqtt/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/mqtt/text.h"

namespace mortar::mqtt {

namespace {

constexpr std::size_t READ_BYTES = 64 * 1024;
// Of a PUBLISH besides topic and payload, and of what the client keeps free.
constexpr std::size_t PACKET_EXTRA_BYTES = 32;
// A TLS connection reports progress only when a whole write is done.
constexpr std::size_t WRITE_BYTES = 64 * 1024;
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

}  // namespace

Session::Session(const client::ClientEnv& env, SessionOptions options, Handler handler)
    : env_(env),
      options_(std::move(options)),
      handler_(std::move(handler)),
      route_(client::split_addresses(options_.addresses), env.rng.stream(options_.rng_name)),
      group_(env.scheduler),
      receive_buffer_(options_.packet_bytes_max + PACKET_EXTRA_BYTES),
      send_buffer_(options_.packet_bytes_max + PACKET_EXTRA_BYTES),
      inbox_(options_.unacked_count_max, options_.unacked_bytes_max, !options_.clean_session),
      outbox_(options_.window) {
    MqttOptions client{};
    client.transport = {this, take_unsent, give_incoming, nullptr};
    client.on_packet = on_packet;
    client.context = this;
    client.receive_buffer = receive_buffer_.data();
    client.receive_buffer_bytes = receive_buffer_.size();
    client.send_buffer = send_buffer_.data();
    client.send_buffer_bytes = send_buffer_.size();
    client.cut_payloads = options_.cut_payloads;
    mqtt_client_init(&client_, &client);
}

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
        if (client_.error == MQTT_CONNECT_REFUSED) refusal_ = why;
        if (ending.was_good) {
            short_connections_ = ending.was_short ? short_connections_ + 1 : 0;
            last_disconnect_ = why;
        }
        outbox_.on_disconnect(ending_of(why), env_.clock.now());
        last_error_ = std::move(why);
        complete_publishes();
        changed_.notify_all();
        while (connection_.paused_at && !inbox_.is_half_free()) {
            if (!acked_.wait(fiber).ok()) return;
        }
    }
}

std::optional<Error> Session::instability() const {
    const bool has_lasted =
        is_connected() && env_.clock.now() - connection_.opened_at >= SESSION_PROVEN_AFTER;
    if (short_connections_ < UNSTABLE_CONNECTIONS || has_lasted) return std::nullopt;
    return last_disconnect_;
}

Error Session::connect_and_serve(Fiber& fiber, const std::string& address) {
    connection_ = {};
    const MqttOptions options = client_.options;
    mqtt_client_init(&client_, &options);
    auto conn =
        env_.net.connect(fiber, address, deadline_after(env_.clock, options_.connect_timeout));
    if (!conn.ok()) return std::move(conn).error();
    connection_.conn = std::move(*conn);
    connection_.opened_at = connection_.heard_at = env_.clock.now();
    connection_.connack_since = response_clock();
    inbox_.begin_connection();
    Group writing(env_.scheduler);
    writing.spawn("mqtt.write", [this](Fiber& writer) { write_out(writer); });
    const Result<void> said = send_connect();
    Error why = said.ok() ? serve(fiber) : said.error();
    connection_.conn->close();
    // Only changes the client's state, if the session ended the connection.
    (void)mqtt_client_disconnect(&client_, now_ms());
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
    const MqttResult result = mqtt_client_connect(&client_, &connect, now_ms());
    mqtt_client_delegate_messages(&client_);
    if (result == MQTT_OK) return {};
    return make_error(
        ErrorCode::INVALID_ARGUMENT,
        "client id, user, password and will do not make a CONNECT: a password needs a user, a "
        "session that is kept needs a client id, a will needs a topic without wildcards");
}

// Reads, and calls the client when bytes came or its time has come.
Error Session::serve(Fiber& fiber) {
    ByteVector read_buffer(READ_BYTES);
    while (true) {
        if (closed_) return drain(fiber, read_buffer);
        const Result<void> driven = drive();
        if (!driven.ok()) return driven.error();
        if (connection_.incoming_first < connection_.incoming.size() &&
            mqtt_client_is_reading(&client_))
            continue;
        const Result<void> waited = mqtt_client_is_reading(&client_) ? read_some(fiber, read_buffer)
                                                                     : wait_while_paused(fiber);
        if (!waited.ok()) return waited.error();
    }
}

Result<void> Session::wait_while_paused(Fiber& fiber) {
    const MonoTime began = env_.clock.now();
    if (connection_.broken) return *connection_.broken;
    const MonoTime paused_at = connection_.paused_at.value_or(began);
    connection_.paused_at = paused_at;
    if (!options_.clean_session && began - paused_at >= READ_PAUSE_MAX) {
        return make_error(ErrorCode::LIMIT_REACHED,
                          "disconnected until the received messages have been processed");
    }
    const Result<void> waited = acked_.wait(fiber, next_deadline());
    if (waited.is(ErrorCode::CANCELLED)) return waited.error();
    excuse_since(began);
    connection_.heard_at = env_.clock.now();
    return {};
}

Result<void> Session::read_some(Fiber& fiber, MutableByteSpan buffer) {
    connection_.paused_at.reset();
    const Result<std::size_t> count = connection_.conn->read(fiber, buffer, next_deadline());
    if (count.is(ErrorCode::CANCELLED)) return count.error();
    if (count.is(ErrorCode::TIMED_OUT)) return check_responses();
    if (!count.ok() || *count == 0) {
        if (connection_.broken) return {};
        connection_.broken = count.ok()
                                 ? make_error(ErrorCode::CONNECTION_CLOSED, "closed by the broker")
                                 : count.error();
        return {};
    }
    if (mqtt_client_is_mid_message(&client_))
        transfer_time_ = transfer_time_ + excuse_since(connection_.heard_at);
    connection_.heard_at = env_.clock.now();
    const auto* bytes = reinterpret_cast<const std::uint8_t*>(buffer.data());
    connection_.incoming.assign(bytes, bytes + *count);
    connection_.incoming_first = 0;
    if (closed_) return {};
    // What has arrived counts before any deadline, however late it was read.
    MORTAR_TRY(drive());
    return check_responses();
}

// Returns the part of the time since then that was not excused already.
Duration Session::excuse_since(MonoTime since) {
    const MonoTime now = env_.clock.now();
    const Duration excused = now - std::max(since, std::exchange(excused_until_, now));
    excused_time_ = excused_time_ + excused;
    return excused;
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
    if (client_.state == MQTT_CONNECTING) return check(connection_.connack_since, "CONNACK");
    for (const auto& [text, filter] : filters_) {
        if (filter.state == Filter::State::ASKED)
            MORTAR_TRY(check(filter.asked_at, "SUBACK", text));
    }
    if (connection_.probe_since && !client_.was_ping_answered)
        MORTAR_TRY(check(*connection_.probe_since, "PINGRESP"));
    const Outbox::Message* oldest = outbox_.oldest_in_flight();
    if (oldest == nullptr) return {};
    const Duration extra = milliseconds(static_cast<std::int64_t>(
        std::min(oldest->size_bytes, SOCKET_BUFFER_BYTES) / SLOW_LINK_BYTES_PER_MS));
    return check(connection_.puback_since + extra, "PUBACK", oldest->topic);
}

void Session::ping_if_needed() {
    const bool needs_probe =
        outbox_.has_suspects() && !client_.was_ping_answered && !connection_.probe_since;
    // The client pings only when it has sent nothing, so a stream of QoS 0 would hide a dead broker.
    const bool is_silent = options_.keepalive_s > 0 && !client_.is_pinging &&
                           outbox_.oldest_in_flight() == nullptr &&
                           env_.clock.now() - connection_.heard_at >= seconds(options_.keepalive_s);
    if (!needs_probe && !is_silent) return;
    if (mqtt_client_ping(&client_, now_ms()) == MQTT_OK && needs_probe)
        connection_.probe_since = response_clock();
}

// To close with bytes unread resets the connection, and the broker loses the last PUBACKs and the goodbye: it closes first.
Error Session::drain(Fiber& fiber, MutableByteSpan buffer) {
    while (!connection_.broken) {
        const Result<std::size_t> count = connection_.conn->read(fiber, buffer, NEVER);
        if (!count.ok() || *count == 0)
            connection_.broken = make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
    }
    changed_.notify_all();
    return *connection_.broken;
}

// Whatever has gathered goes in one write.
void Session::write_out(Fiber& fiber) {
    ByteVector batch;
    while (true) {
        while (connection_.unsent.empty()) {
            if (!out_ready_.wait(fiber).ok()) return;
        }
        batch.clear();
        std::swap(batch, connection_.unsent);
        connection_.is_writing = true;
        const Result<void> written = write_batch(fiber, batch);
        connection_.is_writing = false;
        if (!written.ok() && !connection_.broken) connection_.broken = written.error();
        changed_.notify_all();
        const bool is_over = client_.state == MQTT_DISCONNECTED;  // and this was the goodbye
        if (written.ok() && (is_over || drive().ok())) continue;
        connection_.conn->close();  // the reader finds out why
        return;
    }
}

Result<void> Session::write_batch(Fiber& fiber, ByteSpan batch) {
    while (!batch.empty()) {
        const MonoTime began = env_.clock.now();
        const ByteSpan part = batch.first(std::min(batch.size(), WRITE_BYTES));
        const Result<std::size_t> count =
            connection_.conn->write_some(fiber, {&part, 1}, began + options_.response_timeout);
        if (count.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::TIMED_OUT, "the broker has stopped reading");
        if (!count.ok()) return count.error();
        batch = batch.subspan(*count);
        const Duration took = excuse_since(began);
        transfer_time_ = transfer_time_ + took;
        mqtt_client_extend_ping(&client_, static_cast<std::uint64_t>(took.to_ms()));
    }
    return {};
}

Result<void> Session::drive() {
    mqtt_client_pause(&client_, inbox_.is_full());
    const MqttResult result = mqtt_client_process(&client_, now_ms());
    if (result == MQTT_OK) send_waiting();
    complete_publishes();
    if (result != MQTT_OK) return error_of(result);
    return {};
}

Error Session::error_of(MqttResult result) const {
    const std::string text = mqtt_result_text(result);
    switch (result) {
        case MQTT_CONNECT_REFUSED: {
            const std::string why =
                fmt::format("{}: {} (code {})", text, mqtt_return_code_text(client_.return_code),
                            client_.return_code);
            const bool is_about_rights = client_.return_code == 4 || client_.return_code == 5;
            return make_error(
                is_about_rights ? ErrorCode::AUTH_FAILED : ErrorCode::PERMISSION_DENIED, why);
        }
        case MQTT_TRANSPORT:
        case MQTT_NOT_CONNECTED:
            if (connection_.broken) return *connection_.broken;
            return make_error(ErrorCode::CONNECTION_CLOSED, text);
        case MQTT_CONNECT_TIMEOUT:
        case MQTT_KEEPALIVE_TIMEOUT:
            return make_error(ErrorCode::TIMED_OUT, text);
        case MQTT_BUFSIZE:
            return make_error(ErrorCode::LIMIT_REACHED,
                              fmt::format("the broker sent a packet of more than {} bytes",
                                          options_.packet_bytes_max));
        default:
            return make_error(ErrorCode::MALFORMED_PAYLOAD, text);
    }
}

MonoTime Session::next_deadline() const {
    const std::uint64_t at_ms = mqtt_client_next_deadline(&client_, now_ms());
    const MonoTime check_at = deadline_after(env_.clock, CHECK_INTERVAL);
    if (at_ms == UINT64_MAX) return check_at;
    return std::min(check_at, MonoTime() + milliseconds(static_cast<std::int64_t>(at_ms)));
}

std::uint64_t Session::now_ms() const {
    return static_cast<std::uint64_t>((env_.clock.now() - MonoTime()).to_ms());
}

std::ptrdiff_t Session::take_unsent(void* context, const std::uint8_t* bytes, std::size_t size) {
    Session& session = *static_cast<Session*>(context);
    ByteVector& unsent = session.connection_.unsent;
    if (session.connection_.broken) return -1;
    size = std::min(size, UNSENT_BYTES_MAX - std::min(unsent.size(), UNSENT_BYTES_MAX));
    const auto* from = reinterpret_cast<const std::byte*>(bytes);
    unsent.insert(unsent.end(), from, from + size);
    session.out_ready_.notify_one();
    return static_cast<std::ptrdiff_t>(size);
}

std::ptrdiff_t Session::give_incoming(void* context, std::uint8_t* bytes, std::size_t size) {
    Connection& connection = static_cast<Session*>(context)->connection_;
    size = std::min(size, connection.incoming.size() - connection.incoming_first);
    // What was received counts, though nothing more comes.
    if (size == 0) return connection.broken ? -1 : 0;
    std::memcpy(bytes, connection.incoming.data() + connection.incoming_first, size);
    connection.incoming_first += size;
    return static_cast<std::ptrdiff_t>(size);
}

void Session::on_packet(void* context, const MqttPacket* packet) {
    Session& session = *static_cast<Session*>(context);
    switch (packet->type) {
        case MQTT_CONNACK:
            session.on_connack(packet->session_present);
            break;
        case MQTT_PUBLISH:
            session.on_message(packet->publish);
            break;
        case MQTT_PUBACK:
            if (session.outbox_.on_puback(packet->packet_id))
                session.connection_.puback_since = session.response_clock();
            break;
        case MQTT_SUBACK:
            session.on_suback(*packet);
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
    if (!session_present) inbox_.forget_session();
    // A session may be present without its subscriptions: an unanswered CONNECT created it, or it comes from an older save.
    for (auto& [text, filter] : filters_)
        filter.state = Filter::State::WANTED;
    changed_.notify_all();
}

void Session::send_waiting() {
    if (!is_connected()) return;
    send_pubacks();
    send_subscriptions();
    ping_if_needed();
    while (Outbox::Message* message = outbox_.next(client_.was_ping_answered, env_.clock.now())) {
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
    if (mqtt_client_publish(&client_, &publish, now_ms()) != MQTT_OK) return false;
    if (is_again) ++stats_.resent;
    if (outbox_.oldest_in_flight() == nullptr) connection_.puback_since = response_clock();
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
    connection_.paused_at.reset();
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
    mqtt_client_pause(&client_, inbox_.is_full());
}

void Session::ack(std::uint64_t ack_id) {
    inbox_.ack(ack_id);
    send_pubacks();
    acked_.notify_all();
}

void Session::send_pubacks() {
    while (const std::optional<std::uint16_t> packet_id = inbox_.due_puback()) {
        if (mqtt_client_puback(&client_, *packet_id, now_ms()) != MQTT_OK) return;
        inbox_.pop_puback();
    }
}

void Session::send_subscriptions() {
    for (auto& [text, filter] : filters_) {
        if (filter.state != Filter::State::WANTED) continue;
        const std::uint16_t packet_id = next_packet_id();
        const MqttSubscription subscription{as_mqtt(text), filter.qos};
        // No room now: an answer makes some.
        if (mqtt_client_subscribe(&client_, packet_id, &subscription, 1, now_ms()) != MQTT_OK)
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
        if (granted > 2) {
            env_.log.warn("mqtt_subscription_refused", {{"filter", text}});
            // Nobody waits for this answer. To go on would be to miss messages and look healthy: try again, with pauses.
            if (filter.was_granted) {
                connection_.broken = make_error(
                    ErrorCode::PERMISSION_DENIED,
                    fmt::format("the broker refuses the subscription to '{}' that it had granted",
                                text));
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

bool Session::is_subscribed(const std::string& filter) const {
    const auto found = filters_.find(filter);
    return is_connected() && found != filters_.end() &&
           found->second.state == Filter::State::GRANTED;
}

bool Session::unsubscribe(const std::string& filter) {
    const MqttBytes bytes = as_mqtt(filter);
    if (mqtt_client_unsubscribe(&client_, next_packet_id(), &bytes, 1, now_ms()) != MQTT_OK)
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
        return outbox_.size() > 0 || (is_connected() && mqtt_client_unsent_bytes(&client_) > 0);
    };
    while (is_under_way() && changed_.wait(fiber, deadline).ok()) {
    }
    closed_ = true;
    acked_.notify_all();
    if (mqtt_client_disconnect(&client_, now_ms()) == MQTT_OK) {
        const Connection& connection = connection_;
        while ((!connection.unsent.empty() || connection.is_writing) && !connection.broken &&
               changed_.wait(fiber, deadline).ok()) {
        }
        deadline = std::min(deadline, deadline_after(env_.clock, DRAIN_MAX));
        while (!connection.broken && changed_.wait(fiber, deadline).ok()) {
        }
    }
    group_.cancel_and_join(fiber);
    outbox_.cancel(make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed"));
    changed_.notify_all();
}

}  // namespace mortar::mqtt
