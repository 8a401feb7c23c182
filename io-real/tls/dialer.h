// Dialer is a Net whose connections use TLS. It verifies the server's chain and name, and shows its own certificate if it has one.
// Errors: connect: those of the inner Net, and CONNECTION_REFUSED with the cause if the handshake fails.
#pragma once

#include "core/env/net.h"
#include "io-real/tls/context.h"

namespace mortar::tls {

class Dialer final : public Net {
  public:
    // inner outlives it.
    Dialer(Net& inner, std::shared_ptr<const Context> context)
        : inner_(inner), context_(std::move(context)) {}
    static Result<std::unique_ptr<Dialer>> create(Net& inner, const ContextOptions& options);

    // ADDRESS_INVALID: it only dials.
    Result<std::unique_ptr<Listener>> listen(const std::string& address) override;
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override;

  private:
    Net& inner_;
    std::shared_ptr<const Context> context_;
};

// dialer may be null.
template <class ClientEnv>
ClientEnv with_dialer(const ClientEnv& env, Dialer* dialer) {
    return {env.clock, env.scheduler, dialer == nullptr ? env.net : *dialer, env.rng, env.log};
}

}  // namespace mortar::tls
