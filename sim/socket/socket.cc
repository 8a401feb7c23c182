#include "sim/socket/socket.h"

#include <fmt/format.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "core/base/assert.h"
#include "io-real/address.h"
#include "io-real/os_error.h"

namespace mortar::realsim {
namespace {

constexpr int BACKLOG = 64;
// Little waits in the kernel: a link that is cut or slow shall be felt at its sender soon.
constexpr int BUFFER_BYTES = 64 * 1024;

Error closed(const char* what, int error_number) {
    return make_error(ErrorCode::CONNECTION_CLOSED,
                      std::string(what) + ": " + os_reason(error_number));
}

int new_socket() {
    const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    MORTAR_ASSERT(fd >= 0);
    return fd;
}

bool must_wait(int error_number) {
    return error_number == EAGAIN || error_number == EINPROGRESS;
}

}  // namespace

Poller::Poller() : fd_(::epoll_create1(EPOLL_CLOEXEC)) {
    MORTAR_ASSERT(fd_ >= 0);
}

Poller::~Poller() {
    ::close(fd_);
}

void Poller::add(int fd, Event& ready) {
    epoll_event event{};
    event.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET;
    event.data.ptr = &ready;
    const int added = ::epoll_ctl(fd_, EPOLL_CTL_ADD, fd, &event);
    MORTAR_ASSERT(added == 0);
}

void Poller::remove(int fd) {
    ::epoll_ctl(fd_, EPOLL_CTL_DEL, fd, nullptr);
}

void Poller::wait(Duration patience) {
    std::array<epoll_event, 64> events;
    const timespec timeout{.tv_sec = patience.ns / 1'000'000'000,
                           .tv_nsec = patience.ns % 1'000'000'000};
    const int count =
        ::epoll_pwait2(fd_, events.data(), static_cast<int>(events.size()), &timeout, nullptr);
    for (int i = 0; i < count; ++i)
        static_cast<Event*>(events[static_cast<std::size_t>(i)].data.ptr)->notify_all();
}

Socket::Socket(Poller& poller, int fd) : poller_(poller), fd_(fd) {
    const int on = 1;
    ::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    poller.add(fd_, ready_);
}

Socket::~Socket() {
    poller_.remove(fd_);
    ::close(fd_);
}

Result<std::unique_ptr<Socket>> Socket::connect(Fiber& fiber, Poller& poller,
                                                const std::string& address) {
    const std::vector<SocketAddress> found = numeric_address(MORTAR_TRY(parse_host_port(address)));
    MORTAR_ASSERT(!found.empty());
    auto socket = std::make_unique<Socket>(poller, new_socket());
    ::setsockopt(socket->fd_, SOL_SOCKET, SO_RCVBUF, &BUFFER_BYTES, sizeof BUFFER_BYTES);
    while (::connect(socket->fd_, found.front().get(), found.front().length) != 0) {
        if (errno == EISCONN) break;
        if (!must_wait(errno) && errno != EALREADY) return closed("connect", errno);
        MORTAR_TRY(socket->ready_.wait(fiber));
    }
    return socket;
}

Result<std::size_t> Socket::read(Fiber& fiber, MutableByteSpan into) {
    while (true) {
        const ssize_t count = ::recv(fd_, into.data(), into.size(), 0);
        if (count >= 0) return static_cast<std::size_t>(count);
        if (errno == EINTR) continue;
        if (!must_wait(errno)) return closed("read", errno);
        MORTAR_TRY(ready_.wait(fiber));
    }
}

std::size_t Socket::read_now(MutableByteSpan into) {
    const ssize_t count = ::recv(fd_, into.data(), into.size(), 0);
    return count > 0 ? static_cast<std::size_t>(count) : 0;
}

Result<void> Socket::write(Fiber& fiber, ByteSpan bytes) {
    while (!bytes.empty()) {
        const ssize_t count = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
        if (count >= 0) {
            bytes = bytes.subspan(static_cast<std::size_t>(count));
        } else if (must_wait(errno)) {
            MORTAR_TRY(ready_.wait(fiber));
        } else if (errno != EINTR) {
            return closed("write", errno);
        }
    }
    return {};
}

void Socket::end_writing() {
    ::shutdown(fd_, SHUT_WR);
}

Listener::Listener(Poller& poller) : poller_(poller), fd_(new_socket()) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t length = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVBUF, &BUFFER_BYTES, sizeof BUFFER_BYTES);
    const bool listens = ::bind(fd_, generic, length) == 0 && ::listen(fd_, BACKLOG) == 0 &&
                         ::getsockname(fd_, generic, &length) == 0;
    MORTAR_ASSERT(listens);
    address_ = fmt::format("127.0.0.1:{}", ntohs(address.sin_port));
    poller_.add(fd_, ready_);
}

Listener::~Listener() {
    poller_.remove(fd_);
    ::close(fd_);
}

Result<std::unique_ptr<Socket>> Listener::accept(Fiber& fiber) {
    while (true) {
        const int fd = ::accept4(fd_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) return std::make_unique<Socket>(poller_, fd);
        // Whoever knocked may be gone again.
        if (must_wait(errno)) MORTAR_TRY(ready_.wait(fiber));
    }
}

}  // namespace mortar::realsim
