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
    // auth must outlive it.
    AdminGate(const Config& config, const ClientAuth& auth);

    // These return the refusal, if there is one.
    std::optional<HttpAnswer> check_host(const HttpRequest& request) const;
    std::optional<HttpAnswer> check_token(const HttpRequest& request) const;
    bool requires_token() const { return auth_ != nullptr; }

  private:
    std::vector<std::string> hosts_;    // empty: any
    const ClientAuth* auth_ = nullptr;  // null: no token is needed
};

}  // namespace mortar
