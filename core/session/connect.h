// connect: judges a CONNECT: version, then token. The connection answers, and keeps the deadline.
// Errors: UNSUPPORTED_VERSION, MALFORMED_PAYLOAD; AUTH_FAILED, which is answered only after
//         AUTH_FAILURE_DELAY.
// Source: contract S3, 4 (client.sha256).
#pragma once

#include "core/base/result.h"
#include "core/frontend/authentication.h"

namespace mortar {

// Compares with all digests in constant time, so that the time tells nothing about them.
bool is_token_accepted(const ClientAuth& auth, ByteSpan token);
// The token of a CONNECT, borrowed from the payload.
Result<ByteSpan> token_of_connect(ByteSpan payload);
Result<void> judge_connect(const ClientAuth& auth, ByteSpan payload);

}  // namespace mortar
