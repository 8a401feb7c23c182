// Login serves what a connection may ask before it is authenticated: ApiVersions, and SASL/PLAIN with a token as the password.
// Errors:   any error closes the connection. What was written before it is sent first.
// Suspends: what takes Fiber&.
#pragma once

#include "core/kafka/node.h"
#include "core/session/access.h"

namespace mortar::kafka {

void write_api_versions(ByteVector& into, std::int16_t version);

class Login {
  public:
    // Where the native port needs no token, SASL is optional.
    Login(Node& node, const ClientAuth& auth, std::string peer)
        : node_(node), auth_(auth), peer_(std::move(peer)), principal_(authenticate(auth, {})) {}

    bool is_authenticated() const { return principal_.has_value(); }
    bool is_revoked() const { return principal_ && !is_still_accepted(auth_, *principal_); }
    // For any other request. It ends the login. NOT_AUTHENTICATED.
    Result<Access*> access(std::string_view client_id);

    Result<void> on_handshake(Writer& out, std::int16_t version, std::string_view mechanism);
    Result<void> on_authenticate(Fiber& fiber, Writer& out, std::int16_t version, ByteSpan message);
    // After a handshake of version 0, the message comes in a frame without a header.
    bool expects_bare_message() const { return step_ == Step::BARE_MESSAGE; }
    // AUTH_FAILED only if the token is known to be wrong, because clients then give up.
    Result<void> on_message(Fiber& fiber, ByteSpan message);

  private:
    enum class Step : std::uint8_t { HANDSHAKE, MESSAGE, BARE_MESSAGE, DONE };

    Node& node_;
    const ClientAuth& auth_;
    std::string peer_;
    Step step_ = Step::HANDSHAKE;
    std::optional<Principal> principal_;
    std::optional<Access> access_;
};

}  // namespace mortar::kafka
