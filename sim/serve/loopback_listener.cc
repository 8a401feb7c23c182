#include "sim/serve/loopback_listener.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace mortar::sim {

Result<std::unique_ptr<LoopbackListener>> LoopbackListener::open(std::uint16_t port) {
    const int descriptor = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    std::unique_ptr<LoopbackListener> listener(new LoopbackListener(descriptor));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port);
    socklen_t length = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    const int on = 1;
    if (descriptor < 0 || ::setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        ::bind(descriptor, generic, length) != 0 || ::listen(descriptor, SOMAXCONN) != 0 ||
        ::getsockname(descriptor, generic, &length) != 0) {
        return make_error(
            ErrorCode::ADDRESS_IN_USE,
            fmt::format("cannot listen on 127.0.0.1:{}: {}", port, std::strerror(errno)));
    }
    listener->address_ = fmt::format("127.0.0.1:{}", ntohs(address.sin_port));
    return listener;
}

int LoopbackListener::accept() const {
    return ::accept4(descriptor_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

void LoopbackListener::close() {
    if (descriptor_ >= 0) ::close(std::exchange(descriptor_, -1));
}

}  // namespace mortar::sim
