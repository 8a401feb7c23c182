#include "core/session/connect.h"

#include "core/wire/codec.h"

namespace mortar {

bool is_token_accepted(const ClientAuth& auth, ByteSpan token) {
    if (auth.token_digests.empty()) return token.empty();
    const Sha256Digest digest = sha256(token);
    // `echo TOKEN | sha256sum` hashes the line end too.
    const std::string line = std::string(as_string_view(token)) + "\n";
    const Sha256Digest line_digest = token.empty() ? digest : sha256(as_byte_span(line));
    bool accepted = false;
    for (const Sha256Digest& known : auth.token_digests) {
        const bool equal = equal_constant_time(known, digest);
        const bool equal_as_line = equal_constant_time(known, line_digest);
        accepted = accepted || equal || equal_as_line;
    }
    return accepted;
}

Result<void> judge_connect(const ClientAuth& auth, ByteSpan payload) {
    const wire::Connect connect =
        MORTAR_TRY(wire::decode_connect_up_to(payload, wire::WIRE_VERSION_MAX));
    if (!is_token_accepted(auth, connect.token))
        return make_error(ErrorCode::AUTH_FAILED, "check the token");
    return {};
}

}  // namespace mortar
