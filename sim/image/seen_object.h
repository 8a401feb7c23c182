// The checkers' own parser of objects and index records. It shares no code with core/cold.
// Format: docs/file-formats.md.
#pragma once

#include <string>
#include <vector>

#include "sim/image/seen_record.h"

namespace mortar::sim {

inline constexpr std::string_view INDEX_NAME_START = "$objects.";

struct SeenTotals {
    std::uint64_t record_count = 0;
    std::uint64_t record_bytes = 0;
    std::uint64_t kafka_bytes = 0;
    std::int64_t highest_stored_unix_ms = 0;
    std::int64_t highest_event_unix_ms = 0;
    bool operator==(const SeenTotals&) const = default;
};

// An index record.
struct SeenEntry {
    struct Block {
        std::uint64_t offset = 0;
        std::uint32_t size_bytes = 0;
        std::uint32_t checksum = 0;
        std::uint64_t first = 0;
        std::uint64_t last = 0;
        SeenTotals totals;
        bool operator==(const Block&) const = default;
    };

    std::string name;
    std::uint64_t size_bytes = 0;
    std::uint64_t bytes_before = 0;  // of the earlier objects
    SeenTotals before;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::map<std::uint64_t, std::uint64_t> leader_epochs;  // by the sequence at which each begins
    std::vector<Block> blocks;                             // not empty
    bool operator==(const SeenEntry&) const = default;
};
std::optional<SeenEntry> parse_index_record(ByteSpan value);

struct SeenAbort {
    std::uint64_t producer_id = 0;
    std::uint64_t first = 0;
    std::uint64_t marker = 0;
};
struct SeenBlock {
    std::vector<SeenRecord> messages;  // with their gaps, they cover the block's sequences
    std::vector<SeenAbort> aborts;
};
// The blocks of a whole object. Nothing unless all its checksums match, and it ends with this entry.
std::optional<std::vector<SeenBlock>> parse_object(ByteSpan bytes, const SeenEntry& entry);

}  // namespace mortar::sim
