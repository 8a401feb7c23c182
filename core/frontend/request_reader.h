// RequestReader reads a connection's frames within the node's memory for them.
// Shape:    Frames are charged to the FrameBudget as their bytes arrive, so announcing a length costs nothing. Once that budget is
//           used up, a large PUB must reserve its whole length in a second one. Reserved frames can always complete, so
//           half-received frames cannot block each other. While a PUB waits, TCP holds its sender back.
// Owns:     the frame that was read last, until release. A large one stays charged so long, because its handler may wait.
// Errors:   those of FrameReader. BACKPRESSURE: a PUB found no memory in time and was skipped, and reading can go on.
//           LIMIT_REACHED only for a large frame that is not a PUB, which no client has reason to send.
// Suspends: read.
#pragma once

#include <memory>
#include <optional>

#include "core/fiber/quota.h"
#include "core/wire/frame.h"

namespace mortar {

// After this a client may have given up the connection, so newer frames go first.
inline constexpr Duration FRAME_PRIORITY_TIME = seconds(2);
// Below the 10 s of silence after which a group member on the same connection is expelled.
inline constexpr Duration FRAME_WAIT_MAX = seconds(8);

class RequestReader {
  public:
    // What a large frame does that finds no memory.
    enum class Shortage : std::uint8_t {
        SKIP_PUB,
        WAIT,  // until the deadline of the read, for a protocol that cannot refuse an unread request
    };

    RequestReader(Conn& conn, const Clock& clock, wire::FrameBudget& budget,
                  std::shared_ptr<Quota> reserve, std::shared_ptr<Quota> skip_turns = nullptr,
                  Shortage shortage = Shortage::SKIP_PUB)
        : clock_(clock),
          budget_(budget),
          reserve_(std::move(reserve)),
          skip_turns_(std::move(skip_turns)),
          shortage_(shortage),
          frames_(conn, clock, budget) {}
    ~RequestReader() { budget_.release(charged_bytes_); }
    RequestReader(const RequestReader&) = delete;
    RequestReader& operator=(const RequestReader&) = delete;

    Result<wire::FrameView> read(Fiber& fiber, wire::ReadLimits limits);
    void release();
    const wire::FrameReader& frames() const { return frames_; }
    wire::FrameReader& frames() { return frames_; }

  private:
    Result<void> reserve(Fiber& fiber, std::size_t bytes);
    Result<void> skip(Fiber& fiber, MonoTime deadline);

    const Clock& clock_;
    wire::FrameBudget& budget_;
    std::size_t charged_bytes_ = 0;
    std::shared_ptr<Quota> reserve_;
    std::shared_ptr<Quota> skip_turns_;
    Shortage shortage_;
    std::optional<Quota::Claim> reserved_;
    wire::FrameReader frames_;
};

}  // namespace mortar
