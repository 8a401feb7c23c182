#include "core/log/log_start.h"

#include "core/fiber/large_buffer.h"
#include "core/log/segment.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr std::uint64_t START_FILE_BYTES_MAX = 256u << 20;

}  // namespace

ByteVector encode_log_start(Fiber& fiber, const LogStart& start) {
    ByteVector file = large_buffer(fiber, start.state.size());
    begin_checked_file(START_FILE, file);
    ByteWriter writer(file);
    writer.id(start.trimmed.last);
    writer.id(start.trimmed.leader_epoch);
    writer.bytes(start.state);
    finish_checked_file(file);
    return file;
}

Result<LogStart> decode_log_start(ByteSpan file, const std::string& path) {
    ByteReader reader(MORTAR_TRY(decode_checked_file(START_FILE, file, path)));
    LogStart start;
    start.trimmed.last = reader.id<Sequence>();
    start.trimmed.leader_epoch = reader.id<LeaderEpoch>();
    const ByteSpan state = reader.rest();
    if (reader.failed()) return make_error(ErrorCode::CHECKSUM_MISMATCH, path + " is too short");
    start.state.assign(state.begin(), state.end());
    return start;
}

Result<LogStart> read_log_start(Fiber& fiber, Disk& disk, const std::string& directory) {
    const std::string path = join_path(directory, START_FILE_NAME);
    return decode_log_start(MORTAR_TRY(read_file_start(fiber, disk, path, START_FILE_BYTES_MAX)),
                            path);
}

Result<void> write_log_start(Fiber& fiber, Disk& disk, const std::string& directory,
                             const LogStart& start) {
    MORTAR_TRY(
        replace_file(fiber, disk, directory, START_FILE_NAME, encode_log_start(fiber, start)));
    return {};
}

Result<void> remove_trimmed_segments(Fiber& fiber, Disk& disk, const std::string& directory,
                                     Sequence trimmed) {
    for (const DirEntry& entry : MORTAR_TRY(disk.list(fiber, directory))) {
        std::optional<Sequence> base = parse_log_file_name(entry.name, ".seg");
        if (!base) base = parse_log_file_name(entry.name, ".idx");
        if (!base) base = parse_log_file_name(entry.name, ".seg.tmp");  // of an interrupted split
        if (base && *base <= trimmed)
            MORTAR_TRY(disk.remove(fiber, join_path(directory, entry.name)));
    }
    return {};
}

}  // namespace mortar
