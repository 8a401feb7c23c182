// output: the standard output of a command that talks to a broker meanwhile, written by a thread of its own: a reader that
//           stands still (a pager, a full pipe) never stops heartbeats.
// Owns:     its thread, which may outlive it while it is stuck in a write.
// Errors:   write: IO_ERROR with the reason; TIMED_OUT once the time of give_up_at is over. Part of the text may be out then.
// Suspends: write.
// Durable:  the kernel took all bytes when write returns OK.
#pragma once

#include <memory>
#include <string>

#include "core/fiber/event.h"
#include "io-real/loop.h"

namespace mortar::cli {

class Output {
  public:
    explicit Output(RealScheduler& loop);
    ~Output();
    Output(const Output&) = delete;
    Output& operator=(const Output&) = delete;

    // One at a time.
    Result<void> write(Fiber& fiber, std::string text);
    // Nothing is waited for after this time. For the loop's thread.
    void give_up_at(MonoTime deadline);

  private:
    struct Shared;
    std::shared_ptr<Shared> shared_;
};

}  // namespace mortar::cli
