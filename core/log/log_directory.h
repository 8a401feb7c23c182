// What the directory of a log holds, by its file names and its start file. Reading it changes nothing.
// Errors: UNSUPPORTED_FORMAT and those of Disk. A missing directory and a corrupt start file are results.
#pragma once

#include <string>
#include <vector>

#include "core/env/disk.h"
#include "core/log/record_bytes.h"

namespace mortar {

struct LogDirectory {
    struct SegmentFile {
        Sequence base_sequence;
        std::uint64_t size_bytes = 0;
    };

    bool exists = false;
    bool has_checkpoint = false;
    bool has_next_start = false;  // see segment_split.h
    // The log then seems to begin at 1, and lacks its first segments.
    bool is_start_corrupt = false;
    LogEnd trimmed;                     // the record before the first one
    bool has_trimmed_segments = false;  // files that a trim has yet to remove
    std::vector<SegmentFile> segments;  // ascending, without the trimmed ones
};

Result<LogDirectory> read_log_directory(Fiber& fiber, Disk& disk, const std::string& path);

}  // namespace mortar
