// The free space that each kind of write must leave (node/reserving_disk.h enforces it), and whether a write-back fits.
// A refused write closes its log. Records that are durable in the journal can wait instead, and their log stays readable.
#pragma once

#include <cstdint>

#include "core/env/disk.h"
#include "core/log/block_layout.h"

namespace mortar {

inline constexpr const char* RESERVE_PATH = "journal/reserve";

// If a copy of a log's last batch would leave less, recovery verifies the batch where it is. Many logs may be recovering at once.
inline constexpr std::uint64_t KEPT_FROM_COPIES_BYTES = 64u << 20;

// The more a write helps to free the disk, the less it must leave.
inline constexpr std::uint64_t KEPT_FROM_MESSAGES_BYTES = 3u << 20;
// Recovery may need a new segment before a log can be trimmed, and a full node's rounds hold acknowledgements or carried records.
inline constexpr std::uint64_t KEPT_FROM_UPKEEP_BYTES = 2u << 20;
// To free its files, the journal starts a new one and writes the ledger back.
inline constexpr std::uint64_t KEPT_FROM_CLEANING_BYTES = 1536u << 10;
// A start file frees space, but with many producers it takes megabytes first.
inline constexpr std::uint64_t KEPT_FROM_WINDOWS_BYTES = 1u << 20;
// The directory of a segment that is then refused stays, so it must not take what the journal needs.
inline constexpr std::uint64_t KEPT_FROM_DIRECTORIES_BYTES = 1792u << 10;
inline constexpr std::uint64_t KEPT_FROM_MESSAGES_INODES = 96;
inline constexpr std::uint64_t KEPT_FROM_UPKEEP_INODES = 32;
// LEDGER_TOPIC, which a higher layer defines.
inline constexpr TopicId KEPT_SPACE_LEDGER_TOPIC{0xFFFF};

// Subtracts from `space` what so many bytes of records take in the log's segments. False if they do not fit.
inline bool take_segment_space(DiskSpace& space, PartitionKey log, std::uint64_t record_bytes,
                               bool is_space_kept) {
    // Directories, a segment and its index; headers, marks and padding, also of the smallest segments.
    constexpr std::uint64_t INODES = 4;
    const std::uint64_t bytes = record_bytes + record_bytes / 4 + 6 * BLOCK_BYTES;
    const bool is_ledger = log.topic_id == KEPT_SPACE_LEDGER_TOPIC;
    const std::uint64_t kept_bytes =
        is_ledger ? KEPT_FROM_CLEANING_BYTES : KEPT_FROM_MESSAGES_BYTES;
    const std::uint64_t kept_inodes =
        is_ledger ? KEPT_FROM_UPKEEP_INODES : KEPT_FROM_MESSAGES_INODES;
    if (space.free_bytes < bytes + (is_space_kept ? kept_bytes : 0) ||
        space.free_inodes < INODES + (is_space_kept ? kept_inodes : 0))
        return false;
    space.free_bytes -= bytes;
    space.free_inodes -= INODES;
    return true;
}

}  // namespace mortar
