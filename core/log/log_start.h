// The start file of a trimmed log, start.mqs: its last trimmed record, and the state that the trimmed records added up to.
// It is written before any segment is removed. A segment that begins at or before that record is no part of the log.
// Errors:  CHECKSUM_MISMATCH, UNSUPPORTED_FORMAT and those of Disk.
// Durable: the start, once write_log_start returned OK.
#pragma once

#include <string>

#include "core/env/disk.h"
#include "core/log/checked_file.h"
#include "core/log/record_bytes.h"

namespace mortar {

inline constexpr FileKind START_FILE{"MMQB"};
inline constexpr const char* START_FILE_NAME = "start.mqs";
inline constexpr const char* NEXT_START_FILE_NAME = "start.mqs.tmp";

struct LogStart {
    LogEnd trimmed;
    ByteVector state;  // the log's owner knows what it means
};

// Yields if the state is large.
ByteVector encode_log_start(Fiber& fiber, const LogStart& start);
Result<LogStart> decode_log_start(ByteSpan file, const std::string& path);

Result<LogStart> read_log_start(Fiber& fiber, Disk& disk, const std::string& directory);
Result<void> write_log_start(Fiber& fiber, Disk& disk, const std::string& directory,
                             const LogStart& start);
// Removes the segments and indexes that begin at or before that record. The start file must be durable.
Result<void> remove_trimmed_segments(Fiber& fiber, Disk& disk, const std::string& directory,
                                     Sequence trimmed);

}  // namespace mortar
