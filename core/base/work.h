// work: tells the simulator how much a fiber has computed, so that computation takes simulated time.
// Code reports work where it walks a collection, replays mutations, or copies or checksums bytes. The counts depend only on the
// input, so every build gives the same run. Production installs no counter, and nothing is counted.
#pragma once

#include <cstdint>

namespace mortar {

struct WorkCounts {
    std::uint64_t entries = 0;    // topics, groups or logs that a walk over all of them visits
    std::uint64_t mutations = 0;  // applied to a catalog
    std::uint64_t records = 0;    // appended or parsed
    std::uint64_t bytes = 0;      // copied or checksummed
};

// Null: nothing is counted. Returns the previous counter. Only for a process with one thread.
WorkCounts* set_work_counter(WorkCounts* counter);
void count_work(std::uint64_t WorkCounts::*kind, std::uint64_t count);

}  // namespace mortar
