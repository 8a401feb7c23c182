// Tells a start whether the previous run on this data directory ended without a shutdown.
// The broker calls both methods while it holds the directory's lock. Neither fails: the marker is
// diagnostic only, and recovery does not depend on it.
#pragma once

#include <optional>
#include <string>

#include "core/env/fiber.h"

namespace mortar {

// What is not known is empty. SIGKILL and power loss leave no cause, place or end time.
struct UncleanEnd {
    std::string cause;  // the signal or the assertion
    std::string place;
    std::string version;
    std::string started_at;  // RFC 3339
    std::string ended_at;
};

class RunMarker {
  public:
    virtual ~RunMarker() = default;
    virtual std::optional<UncleanEnd> begin_run(Fiber& fiber) = 0;
    virtual void end_run(Fiber& fiber) = 0;
};

}  // namespace mortar
