#include "sim/kafka/scram_client.h"

#include "core/base/hash.h"

namespace mortar::sim::kafka_wire {
namespace {

Error broken_scram_rule(const char* rule) {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, rule);
}

Result<std::string> exchange_sasl(Fiber& fiber, KafkaConnection& connection,
                                  const std::string& message) {
    SaslAuthenticateRequest request;
    ByteWriter(request.message).bytes(as_byte_span(message));
    const auto response = MORTAR_TRY(connection.call(fiber, request));
    if (response.status.code == NO_ERROR) return std::string(as_string_view(response.message));
    if (response.status.code != SASL_AUTHENTICATION_FAILED)
        return broken_scram_rule("a login gets an unexpected error");
    return make_error(ErrorCode::AUTH_FAILED, response.status.message);
}

}  // namespace

AlterUserScramCredentialsRequest AlterUsers::on_the_wire() const {
    AlterUserScramCredentialsRequest request;
    for (const auto& [user, mechanism] : deletions)
        request.deletions.push_back({user, mechanism});
    for (const auto& [name, iterations, salt, salted_password] : upsertions)
        request.upsertions.push_back(
            {name.user, name.mechanism, iterations, salt, salted_password});
    return request;
}

Result<void> ScramClient::log_in(Fiber& fiber, const Clock& clock, KafkaConnection& connection,
                                 ScramLogin login) {
    const bool is_256 = login.secret.name.mechanism == 1;
    const HashFunction function = is_256 ? HashFunction::SHA_256 : HashFunction::SHA_512;
    const auto sign = [function](ByteSpan key, std::string_view text) {
        return hmac_with(function, key, as_byte_span(text));
    };
    const SaslHandshakeRequest handshake{is_256 ? "SCRAM-SHA-256" : "SCRAM-SHA-512"};
    if (MORTAR_TRY(connection.call(fiber, handshake)).code != NO_ERROR)
        return broken_scram_rule("SCRAM is not offered");

    std::string first = "n=";
    for (const char letter : login.secret.name.user)
        first += letter == ',' ? "=2C" : letter == '=' ? "=3D" : std::string(1, letter);
    first += ",r=client";
    const Result<std::string> challenge = exchange_sasl(fiber, connection, "n,," + first);
    if (challenge.is(ErrorCode::AUTH_FAILED)) return broken_scram_rule("a name gets no challenge");
    if (!challenge.ok()) return challenge.error();
    std::string nonce = challenge->substr(0, challenge->find(','));
    if (!nonce.starts_with("r=client") || !nonces_.insert(nonce).second)
        return broken_scram_rule("the nonce is not new, or does not extend the client's");
    last_challenge_ = challenge->substr(nonce.size());

    if (login.pause > Duration())
        MORTAR_TRY(fiber.scheduler().sleep_until(fiber, clock.now() + login.pause));
    if (login.alters_nonce) nonce.back() = '!';
    const std::string last = "c=biws," + nonce;
    const std::string transcript = first + "," + *challenge + "," + last;
    ByteVector proof = sign(login.secret.salted_password, "Client Key");
    const ByteVector signature = sign(hash_with(function, proof), transcript);
    for (std::size_t i = 0; i < proof.size(); ++i)
        proof[i] ^= signature[i];
    const std::string verifier =
        MORTAR_TRY(exchange_sasl(fiber, connection, last + ",p=" + to_base64(proof)));
    if (verifier ==
        "v=" + to_base64(sign(sign(login.secret.salted_password, "Server Key"), transcript)))
        return {};
    return broken_scram_rule("the broker's signature is wrong");
}

}  // namespace mortar::sim::kafka_wire
