// Prints a segment, by itself or as a part of its log.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "core/log/record_bytes.h"
#include "tools/programs/dump/verdict.h"

namespace mortar::dump {

// Knows nothing of the log, so all bytes that are not records count as corruption.
Dumped dump_segment(ByteSpan bytes, const std::string& path);

struct PlaceInLog {
    Sequence base;
    std::optional<Sequence> next_base;  // nothing for the last segment
    // How far the journal continues a log that ends there.
    std::function<LogEnd(const LogEnd&)> journal_end;
};
// Stops where the next segment begins, and accepts an unfinished write at the end of the log. Advances `end` with each record.
Dumped dump_segment_of_log(ByteSpan bytes, const std::string& path, const PlaceInLog& place,
                           LogEnd& end);

}  // namespace mortar::dump
