// The sizes and times of compaction. The simulator makes them small to reach what is rare.
#pragma once

#include <cstdint>

#include "core/env/clock.h"
#include "core/fiber/quota.h"

namespace mortar {

struct CompactionOptions {
    std::uint64_t key_map_bytes = 0;  // about 24 for each key; 0: as configured
    std::uint64_t chunk_bytes =
        128U << 10;  // at most this default; a larger record gets a chunk of its own
    std::uint64_t step_bytes = 32U << 20;  // copied between two switches
    std::uint64_t dirty_bytes_min = 1U << 20;
    std::uint64_t excess_bytes_max = 32U << 20;  // of all partitions; more slows their producers
    Duration grace = seconds(30);  // the age below which messages stay, unless the topic lowers it
    Duration interval = seconds(1);  // between two checks of a partition
    // The node's. Without them, only key_map_bytes limits the memory.
    std::shared_ptr<MemoryAccount> memory = nullptr;
    std::shared_ptr<Quota> codec_memory = nullptr;
};

}  // namespace mortar
