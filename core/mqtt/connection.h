// Moves bytes between a socket and the client state machine (client.h). A session reuses it for each of its connections.
// Owns:      the socket, the state machine and its buffers, and the clock by which the broker's responses are timed.
// Errors:    the first failure of the socket is kept in broken(). process reports it after the bytes that arrived before it.
// Suspends:  read and drain in one fiber, wait_for_unsent and write_unsent in another.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/event.h"
#include "core/mqtt/client.h"

namespace mortar::mqtt {

// Handed to the network at once at most; the rest waits in the state machine's buffer.
inline constexpr std::size_t UNSENT_BYTES_MAX = std::size_t{1024} * 1024;

class Connection {
  public:
    // What happens to a received message that exceeds packet_bytes_max.
    enum class Oversize : std::uint8_t { DISCONNECT, TRUNCATE, RECEIVE };
    struct Options {
        std::size_t packet_bytes_max = 0;
        Oversize oversize = Oversize::DISCONNECT;
        Duration write_timeout;  // without progress
    };
    using PacketHandler = std::function<void(const MqttPacket&)>;

    Connection(const Clock& clock, const Options& options, PacketHandler handler);
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

    // Forgets the previous connection.
    void reset();
    void open(std::unique_ptr<Conn> conn);
    void close() { socket_.conn->close(); }
    // Ends the connection at the next call of process.
    void fail(Error why) { socket_.broken = std::move(why); }
    const std::optional<Error>& broken() const { return socket_.broken; }

    MqttClient* client() { return &client_; }
    const MqttClient* client() const { return &client_; }
    std::uint64_t now_ms() const;
    // Passes what was read to the state machine, which calls the handler.
    Result<void> process();

    // False if the connection has ended. TIMED_OUT, CANCELLED.
    Result<bool> read(Fiber& fiber, MonoTime deadline);
    // Discards what arrives until the broker closes the connection.
    Error drain(Fiber& fiber);
    bool has_unprocessed() const { return socket_.incoming_first < socket_.incoming.size(); }

    Result<void> wait_for_unsent(Fiber& fiber);
    Result<void> write_unsent(Fiber& fiber);
    bool is_flushed() const { return socket_.unsent.empty() && !socket_.is_writing; }

    MonoTime opened_at() const { return socket_.opened_at; }
    MonoTime heard_at() const { return socket_.heard_at; }
    // Stands still while a slow link makes progress, and while reading is paused.
    MonoTime response_clock() const { return clock_.now() - excused_time_; }
    void note_paused_since(MonoTime since);
    Duration transfer_time() const { return transfer_time_; }

  private:
    struct Socket {
        std::unique_ptr<Conn> conn;
        std::vector<std::uint8_t> incoming;  // read, not taken by the state machine
        std::size_t incoming_first = 0;
        ByteVector unsent;
        bool is_writing = false;
        std::optional<Error> broken;
        MonoTime opened_at;
        MonoTime heard_at;
    };

    Result<void> write_all(Fiber& fiber, ByteSpan batch);
    void fit_receive_buffer();
    Duration excuse_since(MonoTime since);
    Error error_of(MqttResult result) const;

    static std::ptrdiff_t take_unsent(void* self, const std::uint8_t* bytes, std::size_t size);
    static std::ptrdiff_t give_incoming(void* self, std::uint8_t* bytes, std::size_t size);
    static void on_packet(void* self, const MqttPacket* packet);

    const Clock& clock_;
    Options options_;
    PacketHandler handler_;
    ByteVector read_buffer_;
    ByteVector write_buffer_;
    std::vector<std::uint8_t> receive_buffer_;
    std::vector<std::uint8_t> send_buffer_;
    MqttClient client_;
    Socket socket_;
    Event out_ready_;
    Duration transfer_time_;
    Duration excused_time_;  // transfer_time_, and the time during which reading was paused
    MonoTime excused_until_;
};

}  // namespace mortar::mqtt
