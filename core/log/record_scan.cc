#include "core/log/record_scan.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace mortar {
namespace {

std::size_t first_nonzero(ByteSpan bytes) {
    std::size_t i = 0;
    for (; i + sizeof(std::uint64_t) <= bytes.size(); i += sizeof(std::uint64_t)) {
        std::uint64_t word = 0;
        std::memcpy(&word, bytes.data() + i, sizeof word);
        if (word != 0) break;
    }
    while (i < bytes.size() && bytes[i] == std::byte{0})
        ++i;
    return i;
}

}  // namespace

Result<std::optional<RecordScan::Found>> RecordScan::next(Fiber& fiber, Sequence expected) {
    std::uint64_t at = layout_.has_blocks() ? std::max(place_, BLOCK_BYTES) : place_;
    const ByteSpan length = MORTAR_TRY(view(fiber, at, RECORD_LEN_FIELD_BYTES));
    if (length.size() == RECORD_LEN_FIELD_BYTES && load_be<std::uint32_t>(length.data()) == 0) {
        at = layout_.has_blocks() ? layout_.batch_start_after(at) : place_after_zero(at);
    }
    const bool needs_mark = layout_.has_blocks() && layout_.is_aligned(at);
    std::optional<Found> found =
        MORTAR_TRY(needs_mark ? record_after_mark(fiber, at) : record_at(fiber, at));
    if (!found || found->record.sequence != expected) return std::optional<Found>();
    if (!layout_.has_blocks() && starts_batch(at, SEGMENT_HEAD_BYTES)) found->batch_offset = at;
    place_ = found->end_offset;
    return found;
}

Result<std::optional<RecordScan::Found>> RecordScan::search(Fiber& fiber, Sequence low,
                                                            Sequence high, bool only_batch_starts,
                                                            std::uint64_t end_offset) {
    if (layout_.has_blocks()) return search_marks(fiber, low, high, only_batch_starts, end_offset);
    const std::uint64_t step = only_batch_starts ? SECTOR_BYTES : 1;
    for (std::uint64_t at = only_batch_starts ? sector_ceil(place_) : place_; at < end_offset;) {
        const ByteSpan bytes = MORTAR_TRY(view(fiber, at, block_bytes_));
        if (bytes.size() < RECORD_FIXED_BYTES) break;
        // Looked at while the view lives; what looks right is read whole, which ends the view.
        std::size_t i = 0;
        bool candidate = false;
        while (!candidate && i + RECORD_FIXED_BYTES <= bytes.size() && at + i < end_offset) {
            candidate = looks_like_record(bytes.subspan(i));
            if (candidate) break;
            i += step;
            const std::size_t zeros = i < bytes.size() ? first_nonzero(bytes.subspan(i)) : 0;
            if (zeros > RECORD_FIXED_BYTES) {  // a fixed part of zeros only is no record
                const std::size_t skip = zeros - RECORD_FIXED_BYTES;
                i += skip / step * step;
            }
        }
        at += i;
        if (!candidate) continue;
        std::optional<Found> found = MORTAR_TRY(record_at(fiber, at));
        if (found && !has_span(found->record.kind) && found->record.sequence >= low &&
            found->record.sequence <= high &&
            sequence_distance(low, found->record.sequence) <=
                (at - place_) / RECORD_FIXED_BYTES + 1) {
            place_ = found->end_offset;
            return found;
        }
        at += step;
    }
    return std::optional<Found>();
}

Result<std::optional<RecordScan::Found>> RecordScan::search_marks(Fiber& fiber, Sequence low,
                                                                  Sequence high,
                                                                  bool only_batch_starts,
                                                                  std::uint64_t end_offset) {
    for (std::uint64_t at = block_ceil(place_); at < end_offset; at += BLOCK_BYTES) {
        if (MORTAR_TRY(view(fiber, at, MARK_BYTES)).empty()) break;
        std::optional<Found> found = MORTAR_TRY(record_after_mark(fiber, at));
        if (!found || found->record.sequence < low || (only_batch_starts && !found->batch_offset))
            continue;
        if (found->record.sequence > high) break;
        place_ = found->end_offset;
        return found;
    }
    return std::optional<Found>();
}

Result<std::optional<RecordScan::Found>> RecordScan::record_after_mark(Fiber& fiber,
                                                                       std::uint64_t file_offset) {
    const ByteSpan mark = MORTAR_TRY(view(fiber, file_offset, MARK_BYTES));
    const bool is_first = layout_.read_mark(MarkKind::BATCH, file_offset, mark).has_value();
    if (!is_first && !layout_.read_mark(MarkKind::INNER, file_offset, mark))
        return std::optional<Found>();
    std::optional<Found> found = MORTAR_TRY(record_at(fiber, file_offset + MARK_BYTES));
    if (found && is_first) found->batch_offset = file_offset;
    return found;
}

Result<std::optional<RecordScan::EndMark>> RecordScan::find_end_mark(Fiber& fiber) {
    MORTAR_ASSERT(layout_.has_blocks());
    std::optional<EndMark> found;
    bool is_alone = true;
    for (std::uint64_t at = std::max(place_, BLOCK_BYTES);; at = block_ceil(at + 1)) {
        const ByteSpan block = MORTAR_TRY(view(fiber, at, block_ceil(at + 1) - at));
        if (block.empty()) return found;
        if (is_all_zeros(block)) continue;
        found.reset();
        const auto last = layout_.is_aligned(at) ? layout_.read_end_block(at, block) : std::nullopt;
        if (last) found = {at, Sequence(*last), is_alone};
        is_alone = false;
    }
}

Result<bool> RecordScan::anything_behind(Fiber& fiber) {
    for (std::uint64_t at = place_;;) {
        const ByteSpan bytes = MORTAR_TRY(view(fiber, at, block_bytes_));
        if (bytes.empty()) return false;
        if (first_nonzero(bytes) < bytes.size()) return true;
        at += bytes.size();
    }
}

Result<ByteSpan> RecordScan::read_block(Fiber& fiber, std::uint64_t file_offset,
                                        std::size_t size_bytes) {
    // A new block: records found in the old one may still be in use. Not zeroed: a short file touches little of it.
    const std::size_t capacity = std::max(size_bytes, block_bytes_);
    std::shared_ptr<std::byte[]> block(new std::byte[capacity]);
    const std::size_t count =
        MORTAR_TRY(file_->read_at(fiber, file_offset, {block.get(), capacity}));
    bytes_read_ += count;
    held_ = {block.get(), count};
    block_ = std::move(block);
    block_capacity_ = capacity;
    block_offset_ = file_offset;
    return held_.first(std::min(size_bytes, count));
}

Result<std::optional<RecordScan::Found>> RecordScan::record_at(Fiber& fiber,
                                                               std::uint64_t file_offset) {
    ByteSpan bytes = MORTAR_TRY(view(fiber, file_offset, RECORD_FIXED_BYTES));
    if (!looks_like_record(bytes)) return std::optional<Found>();
    const std::size_t size_bytes = RECORD_LEN_FIELD_BYTES + load_be<std::uint32_t>(bytes.data());
    bytes = MORTAR_TRY(view(fiber, file_offset, size_bytes));
    const Result<Record> record = parse_record(bytes);
    if (!record.ok()) return std::optional<Found>();
    return std::optional<Found>(Found{*record, file_offset, file_offset + size_bytes, bytes});
}

}  // namespace mortar
