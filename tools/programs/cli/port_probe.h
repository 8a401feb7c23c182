// Finds out which of a node's other ports an address is, after it has failed as a client port. It sends only the greetings that
// open those protocols, and no token.
// Errors:   none; an address that does not answer in time stays unknown.
// Suspends: explain_wrong_port.
#pragma once

#include <string>

#include "core/client/link.h"

namespace mortar::cli {

// What the address is, and what to give instead. Empty if it is none of the ports that this recognizes.
std::string explain_wrong_port(Fiber& fiber, const client::ClientEnv& env,
                               const std::string& address);

}  // namespace mortar::cli
