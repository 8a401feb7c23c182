#include "core/partition/window_schedule.h"

#include <algorithm>

#include "core/log/whole_file.h"
#include "core/partition/window_file.h"

namespace mortar {
namespace {

constexpr std::uint64_t SMALL_WINDOWS_BYTES = 64u << 10;
constexpr std::uint64_t REPLAYED_BYTES_PER_SAVED_BYTE = 2;
// Packing is to save space and writes, not to make saves more frequent.
constexpr std::uint64_t PACKED_BYTE_WEIGHT = 8;

// Assumes that each sequence of a segment takes the same space.
std::uint64_t estimate_bytes_after(const PartitionLog& log, Sequence after) {
    std::uint64_t bytes = 0;
    Sequence previous = log.trimmed().last;
    for (const SegmentExtent& segment : log.extents()) {
        if (const Sequence from = std::max(previous, after); segment.last > from) {
            // After a large gap the product would overflow.
            const std::uint64_t all = sequence_distance(previous, segment.last);
            const std::uint64_t unit = 1 + all / UINT32_MAX;
            bytes +=
                segment.size_bytes * (sequence_distance(from, segment.last) / unit) / (all / unit);
        }
        previous = segment.last;
    }
    return bytes;
}

// Whether a file of the windows costs less than reading the records that follow `after`.
bool is_worth_saving(const PartitionLog& log, Sequence after, std::uint64_t windows_bytes) {
    windows_bytes *= PACKED_BYTE_WEIGHT;
    return windows_bytes <= small_windows_bytes(log) ||
           estimate_bytes_after(log, after) >= REPLAYED_BYTES_PER_SAVED_BYTE * windows_bytes;
}

}  // namespace

std::uint64_t small_windows_bytes(const PartitionLog& log) {
    return std::min(SMALL_WINDOWS_BYTES, log.segment_max_bytes() / 4);
}

bool WindowSchedule::is_due(const PartitionLog& log, std::uint64_t windows_bytes) const {
    return is_worth_saving(log, saved_, windows_bytes);
}

bool WindowSchedule::is_file_obsolete(const PartitionLog& log, std::uint64_t windows_bytes) const {
    const Sequence trimmed = log.trimmed().last;
    return may_have_file_ && (saved_ <= trimmed || !is_worth_saving(log, trimmed, windows_bytes));
}

void WindowSchedule::on_saved(Sequence through) {
    saved_ = through;
    may_have_file_ = true;
}

void WindowSchedule::remove_file(Fiber& fiber, Disk& disk, const std::string& directory,
                                 Sequence trimmed) {
    saved_ = std::min(saved_, trimmed);
    const Result<void> removed =
        disk.remove(fiber, join_path(directory, std::string(WINDOW_FILE_NAME)));
    may_have_file_ = !removed.ok() && !removed.is(ErrorCode::NOT_FOUND);
}

}  // namespace mortar
