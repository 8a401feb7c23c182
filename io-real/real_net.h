// real_net: TCP sockets of the OS, never blocking.
// Shape:    a call first tries the system call; only when that would block the fiber parks until
// epoll (edge-triggered)
//           says that it is worth another try. TCP_NODELAY everywhere.
// Owns:     nothing after its Conns and Listeners: each socket is shared by its handle and by those
// who wait in it, so a
//           handle may be destroyed under a waiting fiber, which then gets CONNECTION_CLOSED.
// Errors:   see env/net.h. A look-up of a name: see resolver.h, which may give the name's last
// addresses. Suspends: accept, connect, read, write. Names are looked up on threads of their own;
// listen, at start-up, is the
//           exception and waits for the resolver.
// Source:   design 2, contract S5 (accept pauses when descriptors run out).
#pragma once

#include <memory>
#include <vector>

#include "core/env/log.h"
#include "core/env/net.h"
#include "io-real/address.h"
#include "io-real/loop.h"
#include "io-real/resolver.h"

namespace mortar {

class RealNet final : public Net {
  public:
    static constexpr int LISTEN_BACKLOG = 1024;
    static constexpr int RESOLVERS_MAX = Resolver::LOOKUPS_MAX;
    static constexpr Duration ACCEPT_PAUSE = milliseconds(100);
    static constexpr Duration CONNECT_SHARE_MIN = milliseconds(250);

    RealNet(RealScheduler& loop, Log& log);

    Result<std::unique_ptr<Listener>> listen(const std::string& address) override;
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override;
    // Tries the addresses of one name in order. Each gets an equal share of the time left, because one may be silent.
    Result<std::unique_ptr<Conn>> connect_any(Fiber& fiber, const std::vector<SocketAddress>& found,
                                              MonoTime deadline);

  private:
    RealScheduler& loop_;
    Log& log_;
    Resolver resolver_;
};

}  // namespace mortar
