// AdminGate decides who may use the admin port: by the host name that a request is for, and by its token.
// A page whose name is rebound to this node's address still sends its own name as Host, and has no token.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/http/http_server.h"
#include "core/node/config.h"
#include "core/session/connect.h"

namespace mortar {

class AdminGate {
  public:
    // Admits everybody.
    AdminGate() = default;
    // auth must outlive it. is_removed: whether this node has been removed from its cluster.
    AdminGate(const Config& config, const ClientAuth& auth,
              std::function<bool()> is_removed = nullptr);

    // These return the refusal, if there is one.
    std::optional<HttpAnswer> check_host(const HttpRequest& request) const;
    std::optional<HttpAnswer> check_token(const HttpRequest& request) const;
    bool requires_token() const { return requires_token_; }
    // For the console. Like check_host, but also if admin_hosts is empty.
    std::optional<HttpAnswer> require_known_host(const HttpRequest& request) const;
    // Like check_token, but also wherever clients need a token.
    std::optional<HttpAnswer> check_as_client(const HttpRequest& request) const;

  private:
    std::optional<HttpAnswer> require_monitor(const HttpRequest& request) const;

    std::vector<std::string> hosts_;
    const ClientAuth* auth_ = nullptr;
    std::function<bool()> is_removed_;
    bool checks_hosts_ = false;
    bool requires_token_ = false;
};

}  // namespace mortar
