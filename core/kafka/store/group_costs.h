// The memory that a Kafka group is charged. mortarmq-migrate uses it to tell whether the groups of another cluster will fit.
#pragma once

#include <cstddef>

namespace mortar::kafka {

inline constexpr std::size_t OFFSET_MEMORY_BYTES = 112;  // without its metadata

// In the table of stored groups, without its offsets and members.
constexpr std::size_t stored_group_bytes(std::size_t name_bytes) {
    return 512 + name_bytes;
}

// In the coordinator, without its members.
constexpr std::size_t live_group_bytes(std::size_t name_bytes) {
    return 512 + 2 * name_bytes;
}

}  // namespace mortar::kafka
