#include "core/frontend/request_reader.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"

namespace mortar {

Result<wire::FrameView> RequestReader::read(Fiber& fiber, wire::ReadLimits limits) {
    Result<wire::FrameView> frame = frames_.read(fiber, limits);
    if (frame.ok() && frame->payload.size() > wire::FrameReader::CAPACITY_BYTES_STEADY) {
        const std::size_t bytes = std::min(frame->payload.size(), budget_.free_bytes());
        if (budget_.try_charge(bytes)) charged_bytes_ += bytes;
    }
    if (!frame.is(ErrorCode::LIMIT_REACHED)) return frame;
    const wire::FrameReader::Head head = frames_.unfinished_head();
    // A smaller frame fits the buffer that every connection may have.
    const bool is_large = head.frame_bytes > wire::FrameReader::CAPACITY_BYTES_STEADY;
    if (is_large && shortage_ == Shortage::WAIT) {
        const Result<void> reserved =
            reserved_.emplace(reserve_, head.frame_bytes).wait(fiber, limits.deadline);
        if (reserved.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::BACKPRESSURE,
                              "no memory for a request in time: raise memory_max_bytes");
        MORTAR_TRY(reserved);
    } else if (is_large) {
        if (wire::Op{head.op} != wire::Op::PUB) return frame;
        const MonoTime began = clock_.now();
        const Result<void> reserved = reserve(fiber, head.frame_bytes);
        limits.deadline = limits.deadline + (clock_.now() - began);
        if (reserved.is(ErrorCode::TIMED_OUT)) {
            reserved_.reset();
            MORTAR_TRY(skip(fiber, limits.deadline));
            return make_error(ErrorCode::BACKPRESSURE,
                              "the node has no memory for this message now: back off, retry");
        }
        MORTAR_TRY(reserved);
    }
    frames_.exempt_frame();
    return frames_.read(fiber, limits);
}

Result<void> RequestReader::reserve(Fiber& fiber, std::size_t bytes) {
    const MonoTime deadline = deadline_after(clock_, FRAME_WAIT_MAX);
    Quota::Claim& claim = reserved_.emplace(reserve_, bytes);
    Result<void> granted = claim.wait(fiber, deadline_after(clock_, FRAME_PRIORITY_TIME));
    if (!granted.is(ErrorCode::TIMED_OUT)) return granted;
    claim.give_way();
    return claim.wait(fiber, deadline);
}

// Skips take turns, since hundreds at once would take the event loop from heartbeats and from the frames that were admitted.
Result<void> RequestReader::skip(Fiber& fiber, MonoTime deadline) {
    Quota::Claim turn(skip_turns_, 1);
    Result<void> waited = turn.wait(fiber, deadline_after(clock_, FRAME_WAIT_MAX));
    if (waited.is(ErrorCode::CANCELLED)) return waited;
    return frames_.skip_frame(fiber, deadline);
}

void RequestReader::release() {
    frames_.release_frame();
    budget_.release(std::exchange(charged_bytes_, 0));
    reserved_.reset();
}

}  // namespace mortar
