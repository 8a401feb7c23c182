// Caller is an authenticated client of either protocol: what it may do, and the log of its denials and changes.
// It lives on the node that the client is connected to, even if the leader carries out the request.
// Errors: NOT_AUTHORIZED.
#pragma once

#include <memory>
#include <string>

#include "core/base/permissions.h"
#include "core/env/env.h"

namespace mortar {

enum class TopicAction : std::uint8_t { CREATE, ALTER, GROW, PURGE, DELETE };

class Caller {
  public:
    struct Identity {
        std::string token_name;
        std::string peer;
        std::string client_name;
        std::shared_ptr<const Permissions> permissions;
    };
    Caller(Env& env, Identity identity) : env_(env), identity_(std::move(identity)) {}

    const std::string& client_name() const { return identity_.client_name; }
    // Null: everything is allowed.
    const Permissions* permissions() const { return identity_.permissions.get(); }
    bool may(Right right, ResourceKind kind, std::string_view name = {}) const {
        return permissions() == nullptr || permissions()->allows(right, kind, name);
    }

    // name: from the request, so the client knows it.
    Result<void> require(bool is_allowed, std::string_view action, std::string_view name = {});
    Result<void> require(TopicAction action, std::string_view topic);
    Result<void> check_administrator(std::string_view action);

    // After the check of its rights, and before the change can have any effect. The node may not live to log the outcome.
    void audit_start(std::string_view action, std::string_view name) const;
    void audit_start(TopicAction action, std::string_view topic) const;
    // refusal: null if the request succeeded.
    void audit(std::string_view action, std::string_view name, const Error* refusal) const;
    void audit(TopicAction action, std::string_view topic, const Error* refusal) const;

  protected:
    Error deny(std::string_view action, const std::string& logged, const std::string& shown);

  private:
    void log_audit(std::string_view action, std::string_view name, const char* outcome) const;

    Env& env_;
    Identity identity_;
    MonoTime quiet_until_;
    std::uint64_t unlogged_count_ = 0;
};

}  // namespace mortar
