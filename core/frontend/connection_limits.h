// The limits of a client connection that hold for every protocol.
#pragma once

#include <cstddef>

#include "core/env/clock.h"

namespace mortar {

inline constexpr std::size_t CONNECTION_COUNT_MAX = 10'000;
inline constexpr std::size_t CONNECTION_FIBERS = 2;  // reader and writer

// Beyond one of these the connection is not read any further, at a frame boundary.
inline constexpr std::size_t UNANSWERED_COUNT_MAX = 1024;
inline constexpr std::size_t UNANSWERED_BYTES_MAX = 32u << 20;

// An authenticated client must send so much of an unfinished frame within each HALF_FRAME_TIMEOUT.
inline constexpr std::size_t SLOW_LINK_RENEW_BYTES = 1024;

inline constexpr Duration AUTH_FAILURE_DELAY = milliseconds(100);

inline constexpr std::size_t WRITE_PARTS_MAX = 64;
inline constexpr Duration SLOW_CONSUMER_TIMEOUT = seconds(30);  // without a byte sent

// From the decision to close until the close, during which earlier responses and the last error are sent. It is renewed while
// bytes go out to a client that has authenticated.
inline constexpr Duration CLOSE_TIMEOUT = seconds(5);
// See linger.h.
inline constexpr Duration LINGER_TIMEOUT = seconds(1);
inline constexpr std::size_t LINGER_BYTES_MAX = 32u << 20;

}  // namespace mortar
