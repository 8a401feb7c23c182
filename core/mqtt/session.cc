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
// ack_id: the number of the message, and its packet id in the lowest bits.
constexpr int PACKET_ID_BITS = 16;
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

}  // namespace

Session::Session(const client::ClientEnv& env, SessionOptions options, Handler handler)
    : env_(env),
      options_(std::move(options)),
      handler_(std::move(handler)),
      route_(client::split_addresses(options_.addresses), env.rng.stream(options_.rng_name)),
      group_(env.scheduler),
      receive_buffer_(options_.packet_bytes_max + PACKET_EXTRA_BYTES),
      send_buffer_(options_.packet_bytes_max + PACKET_EXTRA_BYTES) {
    MqttOptions client{};
    client.transport = {this, take_unsent, give_incoming, nullptr};
    client.on_packet = on_packet;
    client.context = this;
    client.receive_buffer = receive_buffer_.data();
    client.receive_buffer_bytes = receive_buffer_.size();
    client.send_buffer = send_buffer_.data();
    client.send_buffer_bytes = send_buffer_.size();
    client.manual_puback = options_.manual_ack;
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
        const MonoTime start_at = deadline_after(env_.clock, attempt.pause);
        if (!env_.scheduler.sleep_until(fiber, start_at).ok()) return;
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
        last_error_ = std::move(why);
        changed_.notify_all();
    }
}

Error Session::connect_and_serve(Fiber& fiber, const std::string& address) {
    connection_ = {};
    const MqttOptions options = client_.options;
    mqtt_client_init(&client_, &options);
    auto conn =
        env_.net.connect(fiber, address, deadline_after(env_.clock, options_.connect_timeout));
    if (!conn.ok()) return std::move(conn).error();
    connection_.conn = std::move(*conn);
    Group writing(env_.scheduler);
    writing.spawn("mqtt.write", [this](Fiber& writer) { write_out(writer); });
    const Result<void> said = send_connect();
    Error why = said.ok() ? serve(fiber) : said.error();
    connection_.conn->close();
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
        const MonoTime deadline = next_deadline();
        if (!mqtt_client_is_reading(&client_)) {
            const Result<void> waited = acked_.wait(fiber, deadline);
            if (waited.is(ErrorCode::CANCELLED)) return waited.error();
            continue;
        }
        const Result<std::size_t> count = connection_.conn->read(fiber, read_buffer, deadline);
        if (count.is(ErrorCode::CANCELLED)) return count.error();
        if (count.is(ErrorCode::TIMED_OUT)) continue;
        if (!count.ok()) {
            connection_.broken = count.error();
        } else if (*count == 0) {
            connection_.broken = make_error(ErrorCode::CONNECTION_CLOSED, "closed by the broker");
        } else {
            const auto* bytes = reinterpret_cast<const std::uint8_t*>(read_buffer.data());
            connection_.incoming.assign(bytes, bytes + *count);
            connection_.incoming_first = 0;
        }
    }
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
        const ByteSpan part = batch;
        const Result<void> written = connection_.conn->write(fiber, {&part, 1}, NEVER);
        connection_.is_writing = false;
        if (!written.ok()) connection_.broken = written.error();
        changed_.notify_all();
        const bool is_over = client_.state == MQTT_DISCONNECTED;  // and this was the goodbye
        if (written.ok() && (is_over || drive().ok())) continue;
        connection_.conn->close();  // the reader finds out why
        return;
    }
}

Result<void> Session::drive() {
    const MqttResult result = mqtt_client_process(&client_, now_ms());
    if (result == MQTT_OK) send_waiting();
    drop_done();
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
    return at_ms == UINT64_MAX ? NEVER
                               : MonoTime() + milliseconds(static_cast<std::int64_t>(at_ms));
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
            session.on_puback(packet->packet_id);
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
    sent_count_ = 0;
    unacked_count_ = 0;
    arrived_.clear();
    if (!session_present) unacked_.clear();
    for (auto& [text, filter] : filters_) {
        // Subscribing again would bring the retained messages again.
        if (!session_present || filter.state != Filter::State::GRANTED)
            filter.state = Filter::State::WANTED;
    }
    changed_.notify_all();
}

void Session::send_waiting() {
    if (!is_connected()) return;
    send_subscriptions();
    while (sent_count_ < outgoing_.size() && unacked_count_ < options_.window) {
        if (!send_message(outgoing_[sent_count_])) break;
        ++sent_count_;
    }
}

bool Session::send_message(Outgoing& message) {
    if (message.is_done) return true;
    const bool is_again = message.packet_id != 0;
    if (message.qos > 0 && !is_again) message.packet_id = next_packet_id();
    MqttPublish publish{
        as_mqtt(message.topic), as_mqtt(message.payload), message.packet_id, message.qos, is_again,
        message.retain};
    if (mqtt_client_publish(&client_, &publish, now_ms()) != MQTT_OK) {
        // No room now; it was not sent.
        if (!is_again) message.packet_id = 0;
        return false;
    }
    if (is_again) ++stats_.resent;
    if (message.qos > 0) {
        ++unacked_count_;
    } else {
        message.is_done = true;
    }
    return true;
}

// Those in use are in front, at most as many as the window is wide.
std::uint16_t Session::next_packet_id() {
    const auto is_used = [this](std::uint16_t packet_id) {
        for (const Outgoing& message : outgoing_) {
            if (message.packet_id == packet_id) return true;
            if (message.qos > 0 && message.packet_id == 0) break;
        }
        return false;
    };
    do {
        ++last_packet_id_;
    } while (last_packet_id_ == 0 || is_used(last_packet_id_));
    return last_packet_id_;
}

void Session::on_puback(std::uint16_t packet_id) {
    for (std::size_t i = 0; i < sent_count_; ++i) {
        Outgoing& message = outgoing_[i];
        if (message.packet_id != packet_id || message.is_done) continue;
        message.is_done = true;
        --unacked_count_;
        return;
    }
    // From before the connection was lost, and sent twice by the broker: nobody waits for it.
}

// Those in front. What a Done does may publish again: the queue is right before it is called.
void Session::drop_done() {
    bool is_changed = false;
    while (!outgoing_.empty() && outgoing_.front().is_done) {
        const Done done = std::move(outgoing_.front().done);
        buffered_bytes_ -= outgoing_.front().size_bytes;
        outgoing_.pop_front();
        --sent_count_;
        ++stats_.published;
        is_changed = true;
        if (done) done({});
    }
    if (is_changed) changed_.notify_all();
}

void Session::on_message(const MqttPublish& message) {
    ++stats_.received;
    Received received;
    received.topic = as_view(message.topic);
    received.payload = as_view(message.payload);
    received.qos = message.qos;
    received.retain = message.retain;
    received.dup = message.dup;
    if (options_.manual_ack && message.qos > 0) {
        // Not yet acknowledged, so the broker cannot have given its id to another message.
        arrived_.push_back(message.packet_id);
        Unacked& unacked = unacked_[message.packet_id];
        if (unacked.ack_id != 0 && message.dup) {
            ++stats_.joined;
            send_pubacks();
            return;
        }
        received.ack_id = ++received_number_ << PACKET_ID_BITS | message.packet_id;
        unacked = {received.ack_id, false};
    }
    if (handler_) handler_(received);
}

void Session::ack(std::uint64_t ack_id) {
    const auto packet_id = static_cast<std::uint16_t>(ack_id);
    const auto found = unacked_.find(packet_id);
    if (found == unacked_.end() || found->second.ack_id != ack_id) return;
    found->second.is_acked = true;
    send_pubacks();
    acked_.notify_all();
}

// In the order of arrival, as MQTT wants it. Before its PUBACK left a message is remembered, in case it comes again; behind it
// it must be forgotten: its id may be another message's.
void Session::send_pubacks() {
    while (!arrived_.empty()) {
        const auto front = unacked_.find(arrived_.front());
        if (!front->second.is_acked ||
            mqtt_client_puback(&client_, front->first, now_ms()) != MQTT_OK)
            return;
        unacked_.erase(front);
        arrived_.pop_front();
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
    buffered_bytes_ += size;
    outgoing_.push_back(
        {std::move(topic), std::move(payload), qos, retain, 0, false, size, std::move(done)});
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

void Session::accept_no_more() {
    accepts_ = false;
    changed_.notify_all();
}

void Session::close(Fiber& fiber, MonoTime deadline) {
    if (closed_) return;
    accept_no_more();
    // QoS 0 is done once the client has it; a large one leaves in pieces.
    const auto is_under_way = [this] {
        return !outgoing_.empty() || (is_connected() && mqtt_client_unsent_bytes(&client_) > 0);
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
    end_outgoing();
    changed_.notify_all();
}

void Session::end_outgoing() {
    const Error why = make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
    for (const Outgoing& message : std::exchange(outgoing_, {}))
        if (message.done) message.done(why);
}

}  // namespace mortar::mqtt
