// Writing to fresh memory costs a page fault for each 4 KiB, which for a large file can hold the event loop for 100 ms.
#pragma once

#include <algorithm>
#include <cstddef>

#include "core/base/bytes.h"
#include "core/env/fiber.h"

namespace mortar {

inline constexpr std::size_t LARGE_BUFFER_BYTES_MIN = std::size_t{8} << 20;

// An empty vector with room for somewhat more than size_bytes, whose pages were touched over several turns.
// Below LARGE_BUFFER_BYTES_MIN it reserves nothing and does not yield.
inline ByteVector large_buffer(Fiber& fiber, std::size_t size_bytes) {
    constexpr std::size_t STEP_BYTES = std::size_t{1} << 20;
    ByteVector buffer;
    if (size_bytes < LARGE_BUFFER_BYTES_MIN) return buffer;
    // What the caller will encode may grow meanwhile.
    buffer.reserve(size_bytes + size_bytes / 8);
    while (buffer.size() < size_bytes) {
        buffer.resize(std::min(size_bytes, buffer.size() + STEP_BYTES));
        fiber.scheduler().yield_if_due(fiber);
    }
    buffer.clear();
    return buffer;
}

}  // namespace mortar
