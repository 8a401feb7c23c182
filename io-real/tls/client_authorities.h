// The authorities that may sign the certificates of clients. They are loaded once, and then immutable.
// They are apart from those of the nodes, so that neither kind of certificate passes for the other. As in a Java trust store,
// every certificate in the file is trusted by itself, even if it is no root.
// Errors: INVALID_ARGUMENT, which names the file and the cause. Loading blocks on the file system, and may run on any thread.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.h"

struct ssl_st;
struct x509_store_st;

namespace mortar::tls {

// What the handshake has found out about a client's certificate.
struct ClientVerdict {
    std::string refusal;  // names the certificate and the cause
    std::string subject;  // see java_name
    std::string
        anchor;  // identifies the authority that vouched for it; empty unless it was accepted
};

class ClientAuthorities {
  public:
    static Result<std::shared_ptr<const ClientAuthorities>> load(const std::string& file);

    // Before the handshake, which fills in `verdict`. That must outlive `ssl`.
    void ask(ssl_st* ssl, bool is_required, ClientVerdict& verdict) const;
    // It verifies no signature, so it is cheap enough for all open connections at once.
    bool has_anchor(const std::string& anchor) const { return anchors_.contains(anchor); }
    // Each names the file and an authority that is not valid now.
    const std::vector<std::string>& warnings() const { return warnings_; }

  private:
    std::shared_ptr<x509_store_st> store_;
    std::set<std::string> anchors_;
    std::vector<std::string> warnings_;
};

// For the log: in quotes, and cut if it is long.
std::string quoted_name(std::string_view name);

}  // namespace mortar::tls
