// A TLS context: certificates, a key and trusted authorities, loaded once and then immutable.
// Errors: INVALID_ARGUMENT, which names the file and the cause. Loading blocks on the file system, and may run on any thread.
// It does not verify the certificate; own_chain.h does.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "core/base/result.h"

struct ssl_ctx_st;

namespace mortar::tls {

class ClientAuthorities;

struct ContextOptions {
    std::string ca_file = {};    // PEM; empty: the system's authorities
    std::string cert_file = {};  // PEM, with intermediate certificates; empty: it only dials
    std::string key_file = {};
    bool verifies_servers = true;
    std::string client_ca_file = {};  // PEM; empty: no port asks its clients for certificates
};

class Context {
  public:
    static Result<std::shared_ptr<const Context>> load(const ContextOptions& options);

    ssl_ctx_st* get() const { return ssl_.get(); }
    // Null without a client_ca_file.
    const ClientAuthorities* client_authorities() const { return client_authorities_.get(); }
    bool verifies_servers() const { return verifies_servers_; }
    // It relies on the system's authorities, and there are none.
    bool lacks_authorities() const { return lacks_authorities_; }
    // The first expiry among the certificates of cert_file that its chain needs. 0 without a certificate.
    std::uint64_t expires_unix_s() const { return expires_unix_s_; }

  private:
    Result<void> load_identity(const ContextOptions& options) const;

    std::shared_ptr<ssl_ctx_st> ssl_;
    std::shared_ptr<const ClientAuthorities> client_authorities_;
    bool verifies_servers_ = true;
    bool lacks_authorities_ = false;
    std::uint64_t expires_unix_s_ = 0;
};

}  // namespace mortar::tls
