// The limits and intervals of reading from the object store, and what a node reports about it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/base/result.h"
#include "core/env/clock.h"

namespace mortar {

struct ColdOptions {
    std::uint64_t cache_bytes = 0;  // 0: the node's share of memory_max_bytes
    std::uint64_t index_cache_bytes = 4U << 20;
    // The most that is fetched ahead of one reader. It is less while the cache is in demand.
    std::uint32_t read_ahead_block_count = 64;
    std::uint32_t request_count_max = 48;    // at a time
    Duration request_timeout = seconds(10);  // without progress
    Duration backoff_min = milliseconds(50);
    Duration backoff_max = seconds(2);
    // How long a full cache keeps all of a block that has a reader.
    Duration reader_grace = milliseconds(250);
    // After this, the reader of a block counts as gone.
    Duration reader_idle = seconds(5);
    Duration block_lifetime = seconds(60);  // without a reader
    // How long readers get an error before the block is tried again.
    Duration fault_memory = seconds(2);
};

struct ColdStatus {
    std::uint64_t cache_bytes = 0;
    std::uint64_t cache_bytes_max = 0;
    std::uint64_t hit_count = 0;   // blocks that were in the cache when their first reader came
    std::uint64_t miss_count = 0;  // blocks for which a reader had to wait
    // How often an object turned out to be missing or corrupt. Each counts at most once a minute.
    std::uint64_t fault_count = 0;
    // The latest of those, until that object has been read again or nobody has asked for it for a while.
    std::string unreadable_object;
    std::optional<Error> fault;
};

}  // namespace mortar
