#include "core/log/log_directory.h"

#include <algorithm>

#include "core/log/checkpoint.h"
#include "core/log/log_start.h"
#include "core/log/segment.h"

namespace mortar {

Result<LogDirectory> read_log_directory(Fiber& fiber, Disk& disk, const std::string& path) {
    LogDirectory directory;
    const auto entries = disk.list(fiber, path);
    if (entries.is(ErrorCode::NOT_FOUND)) return directory;
    if (!entries.ok()) return entries.error();
    const auto has_file = [&entries](std::string_view name) {
        return std::ranges::count(*entries, name, &DirEntry::name) > 0;
    };
    directory.exists = true;
    directory.has_checkpoint = has_file(CHECKPOINT_FILE_NAME);
    directory.has_next_start = has_file(NEXT_START_FILE_NAME);
    if (has_file(START_FILE_NAME)) {
        const Result<LogStart> start = read_log_start(fiber, disk, path);
        directory.is_start_corrupt = start.is(ErrorCode::CHECKSUM_MISMATCH);
        MORTAR_SOMETIMES(directory.is_start_corrupt, "log: its start file is corrupt");
        if (!start.ok() && !directory.is_start_corrupt) return start.error();
        if (start.ok()) directory.trimmed = start->trimmed;
    }
    for (const DirEntry& entry : *entries) {
        const auto base = entry.is_folder ? std::nullopt : parse_log_file_name(entry.name, ".seg");
        if (!base) continue;
        if (*base <= directory.trimmed.last) {
            directory.has_trimmed_segments = true;
        } else {
            directory.segments.push_back({*base, entry.size_bytes});
        }
    }
    std::sort(directory.segments.begin(), directory.segments.end(),
              [](const auto& a, const auto& b) { return a.base_sequence < b.base_sequence; });
    return directory;
}

}  // namespace mortar
