// connect: judges a CONNECT: version, then token. The connection answers, and keeps the deadline.
// Errors: UNSUPPORTED_VERSION, MALFORMED_PAYLOAD; AUTH_FAILED, which is answered only after
//         AUTH_FAILURE_DELAY.
// Source: contract S3, 4 (client.sha256).
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/permissions.h"
#include "core/base/result.h"

namespace mortar {

class MetadataLog;

// Digests of the tokens that may connect; none: the empty token alone may.
struct ClientAuth {
    std::vector<Sha256Digest> token_digests;
    const MetadataLog* metadata = nullptr;  // its named tokens may connect too
};

// Who a client is.
struct Principal {
    std::string name;  // for the log
    // Of a named token, or as it stands in the token file. Nothing for a client without a token.
    std::optional<Sha256Digest> digest = {};
    MutationId token_id = {};
    std::shared_ptr<const Permissions> permissions = nullptr;  // null: it may do everything
};

// Compares with all digests in constant time, so that the time tells nothing about them.
bool is_token_accepted(const ClientAuth& auth, ByteSpan token);
std::optional<Principal> authenticate(const ClientAuth& auth, ByteSpan token);
// False once its token is revoked, or removed from the file.
bool is_still_accepted(const ClientAuth& auth, const Principal& principal);
// The token of a CONNECT, borrowed from the payload.
Result<ByteSpan> token_of_connect(ByteSpan payload);
Result<void> judge_connect(const ClientAuth& auth, ByteSpan payload);

}  // namespace mortar
