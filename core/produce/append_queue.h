// AppendQueue makes connections take turns while there is no room for their records.
// Shape:    self-clocked fair queuing. A request costs its bytes, but at most 256 KiB, so a small one passes large ones and cannot
//           starve them. A turn reserves nothing: its holder appends before it suspends again.
// Errors:   TIMED_OUT, CANCELLED.
// Suspends: wait.
#pragma once

#include <functional>
#include <map>

#include "core/fiber/event.h"

namespace mortar {

class AppendQueue {
  public:
    enum class Room : std::uint8_t {
        FREE,
        WINDOW_FULL,  // until on_room
        MEMORY_FULL,  // nothing announces its end
    };
    // For a request of `bytes`, after others of `bytes_ahead`.
    using FindRoom = std::function<Room(std::uint64_t bytes_ahead, std::uint64_t bytes)>;
    struct Request {
        std::uint64_t bytes = 0;
        bool had_turn = false;  // and could not use it, so it goes first
    };

    AppendQueue(const Clock& clock, FindRoom find_room);

    // False if it has to wait.
    bool try_pass(Request request);
    // The deadline is asked again when it has passed.
    Result<void> wait(Fiber& fiber, Request request, const std::function<MonoTime()>& deadline);
    void on_room();

  private:
    class Entry;
    using Entries = std::multimap<std::uint64_t, Event*>;  // by virtual finish time

    std::uint64_t finish_time_of(Request request) const;

    const Clock& clock_;
    FindRoom find_room_;
    Entries entries_;  // at most one for each connection
    std::uint64_t queued_bytes_ = 0;
    std::uint64_t virtual_time_ = 0;
};

}  // namespace mortar
