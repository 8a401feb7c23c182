// The file that holds a client's token.
// Errors: INVALID_ARGUMENT names the cause and never quotes the file. Callers add the file's name.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace mortar {

inline constexpr std::size_t TOKEN_LENGTH_MAX = 4096;  // what CONNECT can carry
inline constexpr std::size_t TOKEN_FILE_SIZE_MAX = 65'536;

// Accepts the token alone, or what `mortarmq-hash-token --new` prints. A byte order mark, blanks
// around the token, empty lines and `#` comment lines beside the token are ignored.
Result<std::string> parse_token_file(std::string_view bytes);

// The token as release 0.1.0 read it: everything but the final line end. A broker may hold the digest
// of this form, so a client can try it when it differs and the parsed token is refused.
std::string_view verbatim_token(std::string_view bytes);

}  // namespace mortar
