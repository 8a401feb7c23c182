// TlsPorts turns the TLS settings into a Net for each port, and holds the certificates that they use.
// Errors: INVALID_CONFIG, which names the file and the cause.
#pragma once

#include <memory>
#include <vector>

#include "core/broker.h"
#include "io-real/tls/server_net.h"

namespace mortar {

// Null if TLS is not configured. It reads files, and may run on any thread.
Result<std::shared_ptr<const tls::Context>> load_tls_context(const Config& config);

class TlsPorts {
  public:
    TlsPorts(const Env& env, std::shared_ptr<const tls::Context> context)
        : env_(env), context_(std::move(context)) {}
    TlsPorts(const TlsPorts&) = delete;
    TlsPorts& operator=(const TlsPorts&) = delete;

    // Once. This object must outlive the broker.
    void install(BrokerOptions& options);
    // For later connections; open ones stay.
    void set_context(std::shared_ptr<const tls::Context> context) { context_ = std::move(context); }

  private:
    Net* add(const std::string& mode, tls::PortPolicy policy);

    Env env_;
    std::shared_ptr<const tls::Context> context_;
    std::vector<std::unique_ptr<tls::ServerNet>> nets_;
};

}  // namespace mortar
