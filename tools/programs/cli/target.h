// Which cluster a command talks to, and with which token: from options, the environment and defaults.
// Errors: INVALID_ARGUMENT, with a whole sentence.
#pragma once

#include <string>

#include "tools/programs/cli/cli.h"

namespace mortar::cli {

// Makes every address HOST:PORT. Fails if a destructive command could reach a cluster that was not meant.
Result<GlobalOptions> resolve_addresses(GlobalOptions given, Access access);

struct Token {
    std::string text;
    // What release 0.1.0 sent for the same file, if that differs. A broker may hold its digest.
    std::string verbatim;
};
Result<Token> read_token(const GlobalOptions& options);
Result<std::string> read_client_name(const GlobalOptions& options);

}  // namespace mortar::cli
