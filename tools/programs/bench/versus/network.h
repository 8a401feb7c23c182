// network: the TCP connections of a load generator, with their buffers, served by one thread.
// Shape:    drivers append to Connection::out and take from what was received; only Network makes system calls.
// Owns:     its sockets. A Connection stays valid until close_all.
// Errors:   ADDRESS_INVALID, CONNECTION_REFUSED, CONNECTION_CLOSED; TIMED_OUT from await.
#pragma once

#include <poll.h>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/result.h"

namespace mortar::bench::versus {

class Connection {
  public:
    const std::string& address() const { return address_; }
    // These views are valid until the next exchange.
    ByteSpan unread() const { return ByteSpan(in_).subspan(begin_, end_ - begin_); }
    void skip(std::size_t count) { begin_ += count; }
    // What follows a big-endian u32 length, as MortarMQ and Kafka frame it. Empty until all of it has arrived.
    ByteSpan take_frame();

    ByteVector out;

  private:
    friend class Network;
    Result<void> send();
    Result<void> receive();

    std::string address_;
    int fd_ = -1;
    std::size_t sent_ = 0;  // of out
    ByteVector in_;
    std::size_t begin_ = 0;  // of what is received and not taken
    std::size_t end_ = 0;
};

class Network {
  public:
    Network() = default;
    ~Network() { close_all(); }
    Network(const Network&) = delete;
    Network& operator=(const Network&) = delete;

    // address: a numeric HOST:PORT.
    Result<Connection*> connect(const std::string& address);
    void close_all();
    // Sends what the sockets take, waits until one is ready or until wake_ns, and receives what has arrived.
    Result<void> exchange(std::int64_t wake_ns);
    // Exchanges until is_done says so. For setting up, where one request follows the other.
    Result<void> await(const Connection& from, const std::function<bool()>& is_done);
    Result<ByteSpan> await_frame(Connection& from);

  private:
    std::deque<Connection> connections_;
    std::vector<pollfd> polled_;
};

}  // namespace mortar::bench::versus
