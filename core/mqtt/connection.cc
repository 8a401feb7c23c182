#include "core/mqtt/connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace mortar::mqtt {

namespace {

constexpr std::size_t READ_BYTES = 64U << 10;
// Of a PUBLISH besides topic and payload, and of what the client keeps free.
constexpr std::size_t PACKET_EXTRA_BYTES = 32;
// A TLS connection reports progress only when a whole write is done.
constexpr std::size_t WRITE_BYTES = 64U << 10;

// A buffer that grows must not fill up within the call of process that first sees a packet's length.
std::size_t usual_receive_bytes(const Connection::Options& options) {
    const bool grows = options.oversize == Connection::Oversize::RECEIVE;
    return std::max(options.packet_bytes_max + PACKET_EXTRA_BYTES, grows ? 4 * READ_BYTES : 0);
}

}  // namespace

Connection::Connection(const Clock& clock, const Options& options, PacketHandler handler)
    : clock_(clock),
      options_(options),
      handler_(std::move(handler)),
      read_buffer_(READ_BYTES),
      receive_buffer_(usual_receive_bytes(options)),
      send_buffer_(options.packet_bytes_max + PACKET_EXTRA_BYTES) {
    reset();
}

void Connection::reset() {
    socket_ = {};
    MqttOptions client{};
    client.transport = {this, take_unsent, give_incoming, nullptr};
    client.on_packet = on_packet;
    client.context = this;
    client.receive_buffer = receive_buffer_.data();
    client.receive_buffer_bytes = receive_buffer_.size();
    client.send_buffer = send_buffer_.data();
    client.send_buffer_bytes = send_buffer_.size();
    client.cut_payloads = options_.oversize != Oversize::DISCONNECT;
    mqtt_client_init(&client_, &client);
    fit_receive_buffer();
}

void Connection::open(std::unique_ptr<Conn> conn) {
    socket_.conn = std::move(conn);
    socket_.opened_at = socket_.heard_at = clock_.now();
}

std::uint64_t Connection::now_ms() const {
    return static_cast<std::uint64_t>((clock_.now() - MonoTime()).to_ms());
}

Result<void> Connection::process() {
    const MqttResult result = mqtt_client_process(&client_, now_ms());
    if (result != MQTT_OK) return error_of(result);
    fit_receive_buffer();
    return {};
}

// Grows the buffer for the message that is arriving, and shrinks it afterwards. MQTT limits a packet to 256 MiB.
void Connection::fit_receive_buffer() {
    if (options_.oversize != Oversize::RECEIVE) return;
    std::size_t packet_bytes = 0;
    if (mqtt_client_is_mid_message(&client_)) {
        MqttPacket packet;
        (void)mqtt_decode(receive_buffer_.data(), client_.received_bytes, &packet, &packet_bytes);
    }
    const std::size_t size = std::max(usual_receive_bytes(options_), packet_bytes);
    if (size == receive_buffer_.size() || size < client_.received_bytes) return;
    std::vector<std::uint8_t> resized(size);
    std::copy_n(receive_buffer_.begin(), client_.received_bytes, resized.begin());
    receive_buffer_ = std::move(resized);
    client_.options.receive_buffer = receive_buffer_.data();
    client_.options.receive_buffer_bytes = size;
}

Result<bool> Connection::read(Fiber& fiber, MonoTime deadline) {
    const Result<std::size_t> count = socket_.conn->read(fiber, read_buffer_, deadline);
    if (count.is(ErrorCode::CANCELLED) || count.is(ErrorCode::TIMED_OUT)) return count.error();
    if (!count.ok() || *count == 0) {
        if (socket_.broken) return false;
        fail(count.ok() ? make_error(ErrorCode::CONNECTION_CLOSED, "closed by the broker")
                        : count.error());
        return false;
    }
    if (mqtt_client_is_mid_message(&client_))
        transfer_time_ = transfer_time_ + excuse_since(socket_.heard_at);
    socket_.heard_at = clock_.now();
    const auto* bytes = reinterpret_cast<const std::uint8_t*>(read_buffer_.data());
    socket_.incoming.assign(bytes, bytes + *count);
    socket_.incoming_first = 0;
    return true;
}

// Closing with unread bytes resets the connection, and the broker would lose the last PUBACKs and the DISCONNECT.
Error Connection::drain(Fiber& fiber) {
    while (!socket_.broken) {
        const Result<std::size_t> count = socket_.conn->read(fiber, read_buffer_, NEVER);
        if (!count.ok() || *count == 0)
            socket_.broken = make_error(ErrorCode::CONNECTION_CLOSED, "the session was closed");
    }
    return *socket_.broken;
}

Result<void> Connection::wait_for_unsent(Fiber& fiber) {
    while (socket_.unsent.empty())
        MORTAR_TRY(out_ready_.wait(fiber));
    return {};
}

Result<void> Connection::write_unsent(Fiber& fiber) {
    write_buffer_.clear();
    std::swap(write_buffer_, socket_.unsent);
    socket_.is_writing = true;
    Result<void> written = write_all(fiber, write_buffer_);
    socket_.is_writing = false;
    if (!written.ok() && !socket_.broken) fail(written.error());
    return written;
}

Result<void> Connection::write_all(Fiber& fiber, ByteSpan batch) {
    while (!batch.empty()) {
        const MonoTime began = clock_.now();
        const ByteSpan part = batch.first(std::min(batch.size(), WRITE_BYTES));
        const Result<std::size_t> count =
            socket_.conn->write_some(fiber, {&part, 1}, began + options_.write_timeout);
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

void Connection::note_paused_since(MonoTime since) {
    excuse_since(since);
    socket_.heard_at = clock_.now();
}

// Returns the part of the time since then that was not excused already.
Duration Connection::excuse_since(MonoTime since) {
    const MonoTime now = clock_.now();
    const Duration excused = now - std::max(since, std::exchange(excused_until_, now));
    excused_time_ = excused_time_ + excused;
    return excused;
}

Error Connection::error_of(MqttResult result) const {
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
            if (socket_.broken) return *socket_.broken;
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

std::ptrdiff_t Connection::take_unsent(void* self, const std::uint8_t* bytes, std::size_t size) {
    Connection& connection = *static_cast<Connection*>(self);
    ByteVector& unsent = connection.socket_.unsent;
    if (connection.socket_.broken) return -1;
    size = std::min(size, UNSENT_BYTES_MAX - std::min(unsent.size(), UNSENT_BYTES_MAX));
    const auto* from = reinterpret_cast<const std::byte*>(bytes);
    unsent.insert(unsent.end(), from, from + size);
    connection.out_ready_.notify_one();
    return static_cast<std::ptrdiff_t>(size);
}

std::ptrdiff_t Connection::give_incoming(void* self, std::uint8_t* bytes, std::size_t size) {
    Socket& socket = static_cast<Connection*>(self)->socket_;
    size = std::min(size, socket.incoming.size() - socket.incoming_first);
    // What was received counts, though nothing more comes.
    if (size == 0) return socket.broken ? -1 : 0;
    std::memcpy(bytes, socket.incoming.data() + socket.incoming_first, size);
    socket.incoming_first += size;
    return static_cast<std::ptrdiff_t>(size);
}

void Connection::on_packet(void* self, const MqttPacket* packet) {
    Connection& connection = *static_cast<Connection*>(self);
    MORTAR_ASSERT(connection.options_.oversize == Oversize::TRUNCATE ||
                  connection.client_.skipped_bytes == 0);
    connection.handler_(*packet);
}

}  // namespace mortar::mqtt
