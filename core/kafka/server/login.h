// Login serves what a connection may ask before it is authenticated: ApiVersions, SASL/PLAIN with a token as the password,
// and SASL/SCRAM for users. A client that uses no SASL is the user that its TLS certificate names, if it has one.
// Errors:   any error closes the connection. With AUTH_FAILED, the response is sent first.
// Suspends: what takes Fiber&.
#pragma once

#include "core/frontend/authentication.h"
#include "core/kafka/protocol/messages/login.h"
#include "core/kafka/protocol/scram.h"
#include "core/kafka/server/node.h"
#include "core/kafka/server/response_queue.h"

namespace mortar::kafka {

class Login {
  public:
    // Where the native port needs no token, SASL is optional.
    Login(Node& node, const ClientAuth& auth, std::string peer)
        : node_(node), auth_(auth), peer_(std::move(peer)), principal_(authenticate(auth, {})) {}

    // Before the first request.
    void on_identity(ClientIdentity identity);
    bool is_authenticated() const { return principal_.has_value(); }
    // Null until the first request after the login.
    const ConnectedCaller* granted_access() const { return access_ ? &*access_ : nullptr; }
    bool is_revoked() const;
    // Who the client is, for the leader. It is known once `access` has succeeded.
    const Requester& requester() const { return requester_; }
    // For any other request. It ends the login. NOT_AUTHENTICATED.
    Result<ConnectedCaller*> access(std::string_view client_id);

    static bool serves(ApiKey key);
    Result<void> serve(Fiber& fiber, const Request& request, Response& response);
    // After a handshake of version 0, messages come in frames without a header.
    bool expects_bare_message() const { return step_ == Step::BARE_MESSAGE; }
    // Returns the reply. AUTH_FAILED only if the password is known to be wrong, because clients then give up.
    Result<std::string> on_message(Fiber& fiber, ByteSpan message);

  private:
    enum class Step : std::uint8_t { HANDSHAKE, MESSAGE, BARE_MESSAGE, DONE };

    SaslHandshakeResponse on_handshake(std::int16_t version, const SaslHandshakeRequest& request);
    Result<SaslAuthenticateResponse> on_authenticate(Fiber& fiber,
                                                     const SaslAuthenticateRequest& request);
    Result<void> on_plain_message(Fiber& fiber, std::string_view text);
    Result<std::string> on_scram_message(std::string_view text);

    Node& node_;
    const ClientAuth& auth_;
    std::string peer_;
    Step step_ = Step::HANDSHAKE;
    bool is_undecided_ = false;  // the login has ended, but its token could not be checked
    std::unique_ptr<ScramExchange> scram_;  // null with PLAIN
    ClientIdentity identity_;               // empty once SASL has begun
    std::optional<Principal> principal_;
    std::optional<ConnectedCaller> access_;
    Requester requester_;
};

}  // namespace mortar::kafka
