// limits: every bound of a client connection that the wire itself does not name.
// Source: contract S3, S5, R1, R2.
#pragma once

#include <cstddef>

#include "core/env/clock.h"
#include "core/frontend/connection_limits.h"

namespace mortar {

inline constexpr std::size_t REFUSING_COUNT_MAX =
    64;  // connections over the maximum that are told so at one time

// In place of UNANSWERED_COUNT_MAX for a version 2 consumer that never publishes, which needs an ACK for each message.
// It applies while OutboxBudget allows extra requests.
inline constexpr std::size_t CONSUMER_UNANSWERED_COUNT_MAX = 16384;
inline constexpr std::size_t OUTBOX_BYTES_MAX = 8u << 20;
inline constexpr std::size_t PRE_CONNECT_OUTBOX_BYTES_MAX = 64 * 1024;  // a stranger's PINGs
// So many frames in a row, then everybody else goes first.
inline constexpr int FRAMES_A_TURN = 128;

inline constexpr std::size_t WRITE_BYTES_MAX = 256 * 1024;  // one gather write
inline constexpr Duration SLOW_CONSUMER_GRACE =
    seconds(10);  // for telling it so, should it read again

// Of DECLARE, SUB and HEARTBEAT, from the frame to the answer: quorum_timeout.
inline constexpr Duration REQUEST_TIMEOUT = milliseconds(2000);
// While an election is under way a request waits: the client would come back later than its end otherwise.
inline constexpr Duration LEADER_WAIT_MAX = milliseconds(1000);
// Connections of which such a request may be under way at one time; each holds a fiber for it.
inline constexpr std::size_t REQUEST_FIBERS_MAX = 4096;

}  // namespace mortar
