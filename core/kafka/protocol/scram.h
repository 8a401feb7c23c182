// The server's side of SCRAM (RFC 5802) as Kafka uses it: without channel binding or normalization of names.
// Only clients derive keys from passwords, so each step here costs a few hashes.
// Errors: AUTH_FAILED. An unknown user fails at the same step as a wrong password, with the same words.
#pragma once

#include "core/env/rng.h"
#include "core/meta/user_table.h"

namespace mortar::kafka {

// Unpredictable on a real node.
SecretKey draw_secret(RngSource& source);
ScramCredential make_credential(HashFunction function, ByteSpan salted_password, ByteSpan salt,
                                std::uint32_t iterations);

class ScramExchange {
  public:
    explicit ScramExchange(HashFunction function) : function_(function) {}

    // Each takes the client's message and returns the server's.
    Result<std::string> challenge(std::string_view message, const UserTable& users,
                                  std::string_view server_nonce);
    Result<std::string> verify(std::string_view message, const UserTable& users);

    bool has_challenged() const { return !nonce_.empty(); }
    const std::string& user() const { return user_; }
    HashFunction function() const { return function_; }
    const ScramCredential& credential() const { return credential_; }
    // Whether the user has the credential with which it was challenged.
    bool is_current(const UserTable& users) const;

  private:
    HashFunction function_;
    std::string user_;
    ScramCredential credential_;
    std::string header_;
    std::string nonce_;
    std::string transcript_;
};

}  // namespace mortar::kafka
