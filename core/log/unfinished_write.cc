#include "core/log/unfinished_write.h"

#include <utility>

#include "core/base/hash.h"
#include "core/env/padded_write.h"
#include "core/log/record.h"

namespace mortar {
namespace {

static_assert(PADDED_FILE_EXTRA_BYTES > 0 && PADDED_FILE_EXTRA_BYTES < MARK_BYTES);

// An outline has the low 24 bits of the first sequence, 24 bits for the number of sequences, and 16 for the number of blocks.
constexpr unsigned OUTLINE_FIRST_SHIFT = 40;
constexpr unsigned OUTLINE_SPAN_SHIFT = 16;
constexpr std::uint64_t OUTLINE_SPAN_MAX = (1u << 24) - 1;
constexpr std::uint64_t OUTLINE_BLOCKS_MAX = (1u << 16) - 1;

bool begins_old_write(ByteSpan block, std::uint64_t file_offset, const JournalHead& head) {
    const std::uint64_t old_salt = head.salt - REUSED_SALT_STEP;
    return ByteReader(block).u64() == old_salt + file_offset ||
           Layout::blocks(old_salt).read_mark(MarkKind::END, file_offset, block).has_value();
}

// The offset that no completed round from file_offset on can have passed.
std::optional<std::uint64_t> find_round_limit(ByteSpan file, std::uint64_t file_offset,
                                              const JournalHead& head) {
    const std::optional<std::uint64_t> by_length = end_mark_offset_for(file.size());
    const std::uint64_t end = by_length.value_or(file.size());
    for (std::uint64_t at = file_offset; at <= end && at < file.size(); at += BLOCK_BYTES) {
        if (head.layout().read_mark(MarkKind::END, at, file.subspan(at))) return at;
        // A round that ended here would have written its END mark.
        if (head.is_reused && begins_old_write(file.subspan(at), at, head)) return at - BLOCK_BYTES;
    }
    return by_length;
}

// Whether the round that begins with these bytes is longer than they are. No checksum covers its size field, so the sections must
// confirm it. Otherwise a corrupt size would make the END mark of a synced round look like one that was never overwritten.
bool is_round_longer(ByteSpan start, std::uint64_t salted_offset) {
    ByteReader round(start);
    if (round.u64() != salted_offset) return false;
    const std::uint64_t size = round.u32();
    const std::uint32_t checksum = round.u32();
    const ByteSpan sections = round.rest();
    if (size <= sections.size()) return false;
    for (std::uint64_t at = 0; at <= sections.size();) {
        ByteReader section(sections.subspan(at));
        read_log_key(section);
        section.u64();  // the cut id
        const auto previous = section.id<Sequence>();
        section.bytes(sizeof(std::uint32_t) + sizeof(std::uint64_t) + sizeof(std::uint32_t));
        const std::uint64_t records_bytes = section.u32();
        const std::uint64_t end = at + section.offset() + records_bytes;
        const ByteSpan record = section.bytes(RECORD_FIXED_BYTES);
        // Too little of this section is there, so the checksum must show that the round does not end before it.
        if (section.failed()) return crc32c(sections.first(at)) != checksum;
        if (unverified_first_sequence(record) != previous.next() || end > size) return false;
        at = end;
    }
    return true;
}

Result<std::optional<std::uint64_t>> read_mark_at(Fiber& fiber, File& file, const Layout& layout,
                                                  MarkKind kind, std::uint64_t file_offset) {
    Mark bytes{};
    MORTAR_TRY(file.read_at(fiber, file_offset, bytes));
    return layout.read_mark(kind, file_offset, bytes);
}

}  // namespace

std::optional<std::uint64_t> end_mark_offset_for(std::uint64_t file_bytes) {
    if (file_bytes < BLOCK_BYTES) return std::nullopt;
    const std::uint64_t last_block = block_floor(file_bytes);
    if (file_bytes - last_block == MARK_BYTES) return last_block;
    if (file_bytes - last_block == PADDED_FILE_EXTRA_BYTES) return last_block - BLOCK_BYTES;
    return std::nullopt;
}

bool is_unfinished_round(ByteSpan file, std::uint64_t file_offset, const JournalHead& head) {
    if (!head.has_blocks) return false;
    const std::optional<std::uint64_t> limit = find_round_limit(file, file_offset, head);
    if (!limit) return false;
    return *limit <= file_offset || is_round_longer(file.subspan(file_offset, *limit - file_offset),
                                                    head.salt + file_offset);
}

std::optional<Sequence> unverified_first_sequence(ByteSpan records) {
    constexpr std::size_t SEQUENCE_AT = 16;
    if (!looks_like_record(records)) return std::nullopt;
    return Sequence(load_be<std::uint64_t>(&records[SEQUENCE_AT]));
}

std::uint64_t BatchOutline::encode() const {
    const std::uint64_t span = last.value - first.value + 1;
    const std::uint64_t blocks = size_bytes / BLOCK_BYTES;
    if (span > OUTLINE_SPAN_MAX || blocks > OUTLINE_BLOCKS_MAX) return 0;
    return first.value << OUTLINE_FIRST_SHIFT | span << OUTLINE_SPAN_SHIFT | blocks;
}

std::optional<BatchOutline> BatchOutline::decode(std::uint64_t field, Sequence first) {
    const std::uint64_t span = field >> OUTLINE_SPAN_SHIFT & OUTLINE_SPAN_MAX;
    const BatchOutline outline{first, Sequence(first.value + span - 1),
                               (field & OUTLINE_BLOCKS_MAX) * BLOCK_BYTES};
    if (span == 0 || outline.encode() != field) return std::nullopt;
    return outline;
}

Result<LastWrite> examine_last_write(Fiber& fiber, File& file, const Layout& layout,
                                     const WalkedSegment& walked) {
    const std::uint64_t next_offset = layout.batch_start_after(walked.end_offset);
    const std::uint64_t last = walked.next == walked.base_sequence ? 0 : walked.next.value - 1;
    if (MORTAR_TRY(read_mark_at(fiber, file, layout, MarkKind::END, next_offset)) == last)
        return LastWrite{.is_unfinished = true};
    const auto end_mark_offset = end_mark_offset_for(MORTAR_TRY(file.size(fiber)));
    if (!end_mark_offset) return LastWrite{};
    // The last batch follows the valid records, or has begun with the last of them.
    for (const auto& [first, offset] : {std::pair(walked.next, next_offset),
                                        std::pair(walked.batch_first, walked.batch_offset)}) {
        if (offset < BLOCK_BYTES || !layout.is_aligned(offset)) continue;
        const auto field = MORTAR_TRY(read_mark_at(fiber, file, layout, MarkKind::BATCH, offset));
        const std::optional<BatchOutline> batch = BatchOutline::decode(field.value_or(0), first);
        if (!batch) continue;
        if (offset + batch->size_bytes > *end_mark_offset) return LastWrite{.is_unfinished = true};
        // A later batch would have made the file longer.
        if (offset + batch->size_bytes == *end_mark_offset) return LastWrite{.last = batch->last};
    }
    return LastWrite{};
}

}  // namespace mortar
