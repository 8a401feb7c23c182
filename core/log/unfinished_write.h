// Proves that what follows the last valid round or batch of a file is a write whose sync never completed. Nobody was told of such a
// write, so the replica has lost nothing. Nothing can be proved in the sector layout.
// The proof is always a trace of the file's state before the write, which a completed write would have replaced:
// - A block that the write covers still has its END mark, or in a reused journal file the start of an old round.
// - The file still has a length that an earlier write gave it, and the write reaches beyond that.
// Zeros prove nothing, and neither does any other length, because corruption leaves those too. docs/storage.md has the argument.
#pragma once

#include <cstdint>
#include <optional>

#include "core/base/ids.h"
#include "core/env/disk.h"
#include "core/log/journal_format.h"

namespace mortar {

// A reused journal file adds this to its salt, so that recovery can recognize the rounds that the file held before.
inline constexpr std::uint64_t REUSED_SALT_STEP = 0x9E3779B97F4A7C15;

// Where the END mark of the last write that extended the file stands. Nothing if no write leaves a file with this length.
std::optional<std::uint64_t> end_mark_offset_for(std::uint64_t file_bytes);

// file_offset: where the round after the last valid one belongs.
bool is_unfinished_round(ByteSpan file, std::uint64_t file_offset, const JournalHead& head);

// The sequence in the first record's fixed part, if that looks like a record's.
std::optional<Sequence> unverified_first_sequence(ByteSpan records);

// What a BATCH mark says of its batch. The mark survives with the batch's first 16 bytes, which may be all that a power loss leaves.
struct BatchOutline {
    Sequence first;
    Sequence last;
    std::uint64_t size_bytes = 0;  // up to its END mark

    // The mark's `last` field. It is 0, which says nothing, if the batch is too large for it.
    std::uint64_t encode() const;
    // Nothing unless the field describes a batch that begins with this sequence.
    static std::optional<BatchOutline> decode(std::uint64_t field, Sequence first);
};

// How far the records of a log's last segment are valid.
struct WalkedSegment {
    Sequence base_sequence;
    Sequence next;
    std::uint64_t end_offset = 0;  // of the last valid record
    Sequence batch_first;          // of the batch that holds that record
    std::uint64_t batch_offset = 0;
};
struct LastWrite {
    bool is_unfinished = false;
    // The last sequence that the segment can have held, if that is known.
    std::optional<Sequence> last = {};
};
// For a segment in the block layout that does not end cleanly. Errors: those of File.
Result<LastWrite> examine_last_write(Fiber& fiber, File& file, const Layout& layout,
                                     const WalkedSegment& walked);

}  // namespace mortar
