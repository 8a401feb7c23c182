// When bytes last moved on a link's connection, and how long the oldest unanswered request may wait without any.
// Shape:     offsets count the bytes of one connection's outgoing stream. Pure: no clock, no socket.
// Invariant: of the bytes written, only those of the oldest request are progress. A kernel or proxy accepts later ones long after
//            the broker is gone.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/env/clock.h"
#include "core/wire/messages.h"

namespace mortar::client {

// The slowest rate assumed for a request in buffers that the client cannot observe.
inline constexpr std::int64_t HIDDEN_BYTES_PER_S = std::int64_t{128} * 1024;
inline constexpr std::size_t LARGE_FRAME_BYTES = std::size_t{16} * 1024;
// The broker's time for a frame starts at the previous frame, which may be somewhat earlier than the client's.
inline constexpr Duration FRAME_LIMIT_MARGIN = seconds(5);

class Progress {
  public:
    void on_connected(MonoTime now) {
        heard_at_ = written_at_ = answered_at_ = now;
        queued_ = written_ = 0;
    }
    // Returns the offset at which the request ends.
    std::uint64_t on_queued(std::size_t bytes) { return queued_ += bytes; }
    void on_written(std::size_t bytes, std::uint64_t oldest_end, MonoTime now) {
        if (written_ < oldest_end) written_at_ = now;
        written_ += bytes;
    }
    void on_heard(MonoTime now) { heard_at_ = now; }
    void on_answered(std::size_t request_bytes, MonoTime now) {
        answered_at_ = now;
        if (request_bytes > LARGE_FRAME_BYTES) doublings_ = 0;
    }
    // A large request gets longer on the next connection, in case the link is slower than assumed.
    void on_gave_up(std::size_t request_bytes) {
        if (request_bytes > LARGE_FRAME_BYTES) doublings_ = std::min(doublings_ + 1, DOUBLINGS_MAX);
    }

    MonoTime heard_at() const { return heard_at_; }
    MonoTime moved_at() const { return std::max(heard_at_, written_at_); }
    // How long a request that was written may still be on its way.
    Duration hidden_time(std::size_t request_bytes) const {
        const auto bytes = static_cast<std::int64_t>(request_bytes) << doublings_;
        return std::min(milliseconds(bytes * 1000 / HIDDEN_BYTES_PER_S), wire::KEEPALIVE_LIMIT);
    }
    // Whether the oldest request has been on its way for about as long as the broker waits for a frame.
    bool is_at_frame_limit(std::size_t request_bytes, MonoTime sent_at, MonoTime now) const {
        return request_bytes > LARGE_FRAME_BYTES &&
               now - std::max(sent_at, answered_at_) >= wire::KEEPALIVE_LIMIT - FRAME_LIMIT_MARGIN;
    }

  private:
    static constexpr int DOUBLINGS_MAX = 5;

    MonoTime heard_at_;
    MonoTime written_at_;
    MonoTime answered_at_;
    std::uint64_t queued_ = 0;
    std::uint64_t written_ = 0;
    int doublings_ = 0;
};

}  // namespace mortar::client
