#include "sim/serve/listening_socket.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace mortar::sim {

Result<std::unique_ptr<ListeningSocket>> ListeningSocket::open(const std::string& host,
                                                               std::uint16_t port,
                                                               const std::string& advertised_host) {
    const int descriptor = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    std::unique_ptr<ListeningSocket> listener(new ListeningSocket(descriptor));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    if (::inet_pton(AF_INET, host.c_str(), &address.sin_addr) != 1)
        return make_error(ErrorCode::ADDRESS_INVALID, "'" + host + "' is not an IPv4 address");
    address.sin_port = htons(port);
    socklen_t length = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    const int on = 1;
    if (descriptor < 0 || ::setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        ::bind(descriptor, generic, length) != 0 || ::listen(descriptor, SOMAXCONN) != 0 ||
        ::getsockname(descriptor, generic, &length) != 0) {
        const int cause = errno;
        return make_error(
            cause == EADDRNOTAVAIL ? ErrorCode::ADDRESS_INVALID : ErrorCode::ADDRESS_IN_USE,
            fmt::format("cannot listen on {}:{}: {}", host, port, std::strerror(cause)));
    }
    listener->address_ = fmt::format("{}:{}", advertised_host, ntohs(address.sin_port));
    return listener;
}

int ListeningSocket::accept() const {
    return ::accept4(descriptor_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

void ListeningSocket::close() {
    if (descriptor_ >= 0) ::close(std::exchange(descriptor_, -1));
}

}  // namespace mortar::sim
