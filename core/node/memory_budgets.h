// How the setting memory_max_bytes is divided among the parts of a node that hold messages.
#pragma once

#include <cstdint>

namespace mortar {

inline constexpr std::uint64_t MEMORY_BYTES_MIN = std::uint64_t{512} << 20;
inline constexpr std::uint64_t MEMORY_BYTES_MAX = std::uint64_t{1} << 40;

struct MemoryBudgets {
    std::uint64_t unfinished_frame_bytes = 0;
    std::uint64_t reserved_frame_bytes = 0;
    std::uint64_t unflushed_bytes = 0;
    std::uint64_t tail_cache_bytes = 0;
    std::uint64_t journal_file_bytes = 0;  // records of three files may wait for their segments
    std::uint64_t disk_read_count = 0;
    std::uint64_t outbox_bytes = 0;
    std::uint64_t large_message_bytes = 0;
    std::uint64_t full_read_count = 0;
    std::uint64_t message_cache_bytes = 0;
    std::uint64_t kafka_group_bytes = 0;  // their offsets and members together may take twice this
    std::uint64_t key_map_bytes = 0;      // of compaction
};

// memory_max_bytes is at least MEMORY_BYTES_MIN.
MemoryBudgets divide_memory(std::uint64_t memory_max_bytes);

}  // namespace mortar
