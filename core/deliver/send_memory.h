// SendMemory is one member's share of the node's memory for large messages between their read and the socket.
// Shape:    The size of a message is known only once it is read. If there is no memory for it then, it is dropped, and its
//           partition rests until the member's turn has come. The member keeps its place from one PULL to the next.
//           Small messages need no share, so consumers of large ones do not hold them up.
// Owns:     the member's claim, until a batch takes it over.
// Suspends: nothing.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "core/fiber/quota.h"
#include "core/fiber/timers.h"
#include "core/log/segment.h"

namespace mortar {

inline constexpr std::size_t LARGE_RECORD_BYTES = 64u << 10;
// A member that does not pull loses its turn after this.
inline constexpr Duration SEND_TURN_MAX = seconds(1);

class SendMemory {
  public:
    // on_ready: a partition that rested may be read again.
    SendMemory(const Clock& clock, TimerQueue& timers, std::shared_ptr<Quota> quota,
               std::function<void(PartitionIndex)> on_ready);

    static bool is_large(const RecordBatch& batch);
    // True if the batch may be sent. Its owners then hold its memory.
    bool cover(PartitionIndex partition, RecordBatch& batch);
    bool is_waiting(PartitionIndex partition) const;
    // The member has ended.
    void clear();

  private:
    struct Waiting {
        PartitionIndex partition;
        std::size_t bytes = 0;
    };
    void claim_for_next();
    void on_timer();

    const Clock& clock_;
    std::shared_ptr<Quota> quota_;
    std::function<void(PartitionIndex)> on_ready_;
    std::deque<Waiting> waiting_;
    Timer timer_;
    std::shared_ptr<Quota::Claim> claim_;  // for the first of waiting_, unless it is offered
    bool is_offered_ = false;              // claim_ is granted, and the next large batch takes it
};

}  // namespace mortar
