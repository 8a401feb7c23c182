#include "tools/programs/bench/versus/network.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <unistd.h>
#include <algorithm>
#include <cerrno>
#include <utility>

#include "io-real/address.h"
#include "io-real/os_error.h"
#include "tools/programs/bench/disk_probe.h"

namespace mortar::bench::versus {
namespace {

constexpr std::size_t BUFFER_BYTES_MIN = 64u << 10;
// Twice the largest response that a driver asks for.
constexpr std::size_t BUFFER_BYTES_MAX = 128u << 20;
constexpr Duration AWAIT_PATIENCE = seconds(60);
constexpr timeval CONNECT_TIMEOUT{.tv_sec = 5, .tv_usec = 0};

}  // namespace

ByteSpan Connection::take_frame() {
    ByteReader reader(unread());
    const ByteSpan frame = reader.bytes(reader.u32());
    if (!reader.failed()) skip(reader.offset());
    return frame;
}

Result<void> Connection::send() {
    while (sent_ < out.size()) {
        const ssize_t count = ::send(fd_, out.data() + sent_, out.size() - sent_, MSG_NOSIGNAL);
        if (count < 0 && (errno == EAGAIN || errno == EINTR)) break;
        if (count < 0)
            return make_error(ErrorCode::CONNECTION_CLOSED, address_ + ": " + os_reason(errno));
        sent_ += static_cast<std::size_t>(count);
    }
    // A socket that never takes everything must not make the buffer grow.
    if (sent_ >= out.size() - sent_) {
        out.erase(out.begin(), out.begin() + static_cast<std::ptrdiff_t>(sent_));
        sent_ = 0;
    }
    return {};
}

Result<void> Connection::receive() {
    const bool was_full = end_ == in_.size();
    if (begin_ > 0) std::memmove(in_.data(), in_.data() + begin_, end_ - begin_);
    end_ -= std::exchange(begin_, 0);
    if (was_full) in_.resize(std::clamp(2 * in_.size(), BUFFER_BYTES_MIN, BUFFER_BYTES_MAX));
    if (end_ == in_.size())
        return make_error(ErrorCode::MALFORMED_PAYLOAD,
                          address_ + " sends a frame that is too large");
    const ssize_t count = ::recv(fd_, in_.data() + end_, in_.size() - end_, 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return {};
    if (count <= 0) {
        return make_error(
            ErrorCode::CONNECTION_CLOSED,
            address_ + ": " + (count == 0 ? "the connection was closed" : os_reason(errno)));
    }
    end_ += static_cast<std::size_t>(count);
    return {};
}

Result<Connection*> Network::connect(const std::string& address) {
    const std::vector<SocketAddress> found = numeric_address(MORTAR_TRY(parse_host_port(address)));
    if (found.empty())
        return make_error(ErrorCode::ADDRESS_INVALID, address + ": the host must be an IP address");
    const int fd = ::socket(found.front().family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return make_error(ErrorCode::IO_ERROR, "socket: " + os_reason(errno));
    const int on = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &CONNECT_TIMEOUT, sizeof CONNECT_TIMEOUT);
    if (::connect(fd, found.front().get(), found.front().length) != 0) {
        const int reason = errno;
        ::close(fd);
        return make_error(ErrorCode::CONNECTION_REFUSED, address + ": " + os_reason(reason));
    }
    ::fcntl(fd, F_SETFL, O_NONBLOCK);
    Connection& connection = connections_.emplace_back();
    connection.address_ = address;
    connection.fd_ = fd;
    return &connection;
}

void Network::close_all() {
    for (const Connection& connection : connections_)
        ::close(connection.fd_);
    connections_.clear();
}

Result<void> Network::exchange(std::int64_t wake_ns) {
    polled_.clear();
    for (Connection& connection : connections_) {
        MORTAR_TRY(connection.send());
        const auto events = static_cast<short>(POLLIN | (connection.out.empty() ? 0 : POLLOUT));
        polled_.push_back({.fd = connection.fd_, .events = events, .revents = 0});
    }
    const std::int64_t left_ns = std::max<std::int64_t>(wake_ns - now_ns(), 0);
    const timespec timeout{.tv_sec = left_ns / seconds(1).ns, .tv_nsec = left_ns % seconds(1).ns};
    if (::ppoll(polled_.data(), polled_.size(), &timeout, nullptr) <= 0) return {};
    for (std::size_t i = 0; i < polled_.size(); ++i)
        if ((polled_[i].revents & ~POLLOUT) != 0) MORTAR_TRY(connections_[i].receive());
    return {};
}

Result<void> Network::await(const Connection& from, const std::function<bool()>& is_done) {
    const std::int64_t give_up_ns = now_ns() + AWAIT_PATIENCE.ns;
    while (!is_done()) {
        if (now_ns() >= give_up_ns)
            return make_error(ErrorCode::TIMED_OUT, from.address() + " does not respond");
        MORTAR_TRY(exchange(give_up_ns));
    }
    return {};
}

Result<ByteSpan> Network::await_frame(Connection& from) {
    ByteSpan frame;
    MORTAR_TRY(await(from, [&] {
        frame = from.take_frame();
        return !frame.empty();
    }));
    return frame;
}

}  // namespace mortar::bench::versus
