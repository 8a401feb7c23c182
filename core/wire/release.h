// A release is a NACK by which a worker of a shared group returns a job that it has not started.
// Suspends: nothing.
#pragma once

#include "core/wire/messages.h"

namespace mortar::wire {

inline constexpr std::uint16_t NACK_FLAG_RELEASE = 1 << 1;

// In any other NACK, and in an exclusive group, the flag is ignored.
inline bool is_release(const Nack& nack) {
    return (nack.flags & NACK_FLAG_RELEASE) != 0 && nack.reason == NackReason::REQUEUE &&
           !nack.delay_ms;
}

}  // namespace mortar::wire
