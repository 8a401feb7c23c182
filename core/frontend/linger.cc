#include "core/frontend/linger.h"

#include <array>

#include "core/fiber/deadline.h"
#include "core/frontend/connection_limits.h"

namespace mortar {

void linger(Fiber& fiber, Conn& conn, const Clock& clock) {
    conn.shutdown_write();
    const MonoTime deadline = deadline_after(clock, LINGER_TIMEOUT);
    std::array<std::byte, 4096> dropped;
    std::size_t dropped_bytes = 0;
    while (dropped_bytes < LINGER_BYTES_MAX) {
        const Result<std::size_t> count = conn.read(fiber, dropped, deadline);
        if (!count.ok() || *count == 0) return;
        dropped_bytes += *count;
    }
}

}  // namespace mortar
