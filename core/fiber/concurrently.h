// Runs a job for each of many items in a few fibers, so that their waits for the disk overlap.
#pragma once

#include <algorithm>
#include <functional>
#include <string>

#include "core/fiber/group.h"

namespace mortar {

// For items that wait for the disk: a few run one after the other, many in as many fibers as the disk has threads.
inline std::size_t disk_fibers_for(std::size_t item_count) {
    constexpr std::size_t ITEMS_PER_FIBER = 16;
    constexpr std::size_t FIBERS_MAX = 16;
    return std::clamp<std::size_t>(item_count / ITEMS_PER_FIBER, 1, FIBERS_MAX);
}

// For the files of one log. Fewer, because many logs may be read at once and each fiber holds a file open.
inline std::size_t file_fibers_for(std::size_t file_count) {
    return (disk_fibers_for(file_count) + 1) / 2;
}

// Starts no further job after an error, and returns the first one when all have ended. With fiber_count 1 the caller runs them.
inline Result<void> run_concurrently(
    Fiber& fiber, Scheduler& scheduler, const std::string& name, std::size_t item_count,
    std::size_t fiber_count, const std::function<Result<void>(Fiber&, std::size_t item)>& job) {
    std::size_t next = 0;
    Result<void> result;
    const auto work = [&](Fiber& worker) {
        while (result.ok() && next < item_count) {
            Result<void> done = job(worker, next++);
            if (result.ok()) result = std::move(done);
            scheduler.yield_if_due(worker);
        }
    };
    if (fiber_count == 1 || item_count == 1) {
        work(fiber);
        return result;
    }
    Group workers(scheduler);
    for (std::size_t i = 0; i < std::min(fiber_count, item_count); ++i)
        workers.spawn(name, work);
    const Result<void> joined = workers.join(fiber);
    if (!joined.ok()) {
        result = joined;
        workers.cancel_and_join(fiber);
    }
    return result;
}

}  // namespace mortar
