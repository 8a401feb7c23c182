// The checkers' own parser of the records of a companion log. It shares no code with core/batch.
// Format: docs/file-formats.md, "Chunks".
#pragma once

#include "sim/image/seen_record.h"

namespace mortar::sim {

// All sequences are the source's.
struct SeenChunk {
    std::uint64_t pass = 0;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::uint64_t pass_end = 0;
    std::vector<SeenRecord> survivors;  // ascending messages; of gaps, only markers
};

// Nothing unless the record is a well-formed chunk.
std::optional<SeenChunk> parse_chunk(const SeenRecord& record);

}  // namespace mortar::sim
