// The client's side of SCRAM (RFC 5802). It shares only the hash functions with the broker.
// Errors: AUTH_FAILED, with the broker's words, if the proof is refused; MALFORMED_PAYLOAD if the broker breaks a rule.
#pragma once

#include <set>

#include "sim/base/kafka_codec.h"
#include "sim/workload/kafka_connection.h"

namespace mortar::sim::kafka_wire {

struct ScramName {
    std::string user = {};
    std::int8_t mechanism = 1;  // 1: SHA-256, 2: SHA-512
    auto operator<=>(const ScramName&) const = default;
};

struct ScramSecret {
    ScramName name = {};
    std::int32_t iterations = 0;
    ByteVector salt = {};
    ByteVector salted_password = {};
};

struct AlterUsers {
    std::vector<ScramName> deletions = {};
    std::vector<ScramSecret> upsertions = {};

    AlterUserScramCredentialsRequest on_the_wire() const;
};

struct ScramLogin {
    ScramSecret secret;
    bool alters_nonce = false;
    Duration pause = {};  // before it sends the proof
};

class ScramClient {
  public:
    Result<void> log_in(Fiber& fiber, const Clock& clock, KafkaConnection& connection,
                        ScramLogin login);
    // The salt and the iterations, as the broker last sent them.
    const std::string& last_challenge() const { return last_challenge_; }

  private:
    std::set<std::string> nonces_;
    std::string last_challenge_;
};

}  // namespace mortar::sim::kafka_wire
