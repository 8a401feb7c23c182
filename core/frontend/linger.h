// Closes a client connection without losing what was sent last.
#pragma once

#include "core/env/clock.h"
#include "core/env/net.h"

namespace mortar {

// Shuts down the sending half, and discards what the peer still sends for a while. Closing over unread bytes would reset the
// connection, and the peer might then never read the last response.
void linger(Fiber& fiber, Conn& conn, const Clock& clock);

}  // namespace mortar
