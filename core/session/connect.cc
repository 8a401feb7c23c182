#include "core/session/connect.h"

#include "core/wire/codec.h"

namespace mortar {

bool is_token_accepted(const ClientAuth& auth, ByteSpan token) {
    return authenticate(auth, token).has_value();
}

Result<ByteSpan> token_of_connect(ByteSpan payload) {
    return MORTAR_TRY(wire::decode_connect_up_to(payload, wire::WIRE_VERSION_MAX)).token;
}

Result<void> judge_connect(const ClientAuth& auth, ByteSpan payload) {
    if (!is_token_accepted(auth, MORTAR_TRY(token_of_connect(payload))))
        return make_error(ErrorCode::AUTH_FAILED, "check the token");
    return {};
}

}  // namespace mortar
