// socket: real TCP connections of this machine for the fibers of simulated nodes.
// Shape:     a Poller asks the kernel between two steps of the world; its sockets wake the fibers that wait for them.
// Errors:    connect, read, write: CONNECTION_CLOSED with the reason. CANCELLED.
// Suspends:  connect, accept, read, write.
// Invariant: one thread. A socket is closed with its object, also when its node is killed.
#pragma once

#include <memory>
#include <string>

#include "core/base/bytes.h"
#include "core/fiber/event.h"

namespace mortar::realsim {

class Poller {
  public:
    Poller();
    ~Poller();
    Poller(const Poller&) = delete;
    Poller& operator=(const Poller&) = delete;

    // ready is told of every change until remove. Closing is not enough: a process that is being started may hold a copy.
    void add(int fd, Event& ready);
    void remove(int fd);
    // Until something is ready, or so long.
    void wait(Duration patience);

  private:
    int fd_;
};

class Socket {
  public:
    Socket(Poller& poller, int fd);
    ~Socket();
    Socket(const Socket&) = delete;
    Socket& operator=(const Socket&) = delete;

    // address: 127.0.0.1:port
    static Result<std::unique_ptr<Socket>> connect(Fiber& fiber, Poller& poller,
                                                   const std::string& address);
    // At least one byte, or 0 when the other side has ended.
    Result<std::size_t> read(Fiber& fiber, MutableByteSpan into);
    // What is there already; 0: nothing, or the end.
    std::size_t read_now(MutableByteSpan into);
    Result<void> write(Fiber& fiber, ByteSpan bytes);
    void end_writing();

  private:
    Poller& poller_;
    int fd_;
    Event ready_;
};

// On a free port of 127.0.0.1.
class Listener {
  public:
    explicit Listener(Poller& poller);
    ~Listener();
    Listener(const Listener&) = delete;
    Listener& operator=(const Listener&) = delete;

    const std::string& address() const { return address_; }
    Result<std::unique_ptr<Socket>> accept(Fiber& fiber);

  private:
    Poller& poller_;
    int fd_;
    std::string address_;
    Event ready_;
};

}  // namespace mortar::realsim
