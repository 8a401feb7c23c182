// RecordScan reads the records of a segment file in order, and finds the next intact one after corruption.
// Owns:     the block that it read last, shared with whoever keeps its records.
// Errors:   those of File. An invalid record is a result, not an error.
// Suspends: what takes Fiber&.
#pragma once

#include <memory>
#include <optional>

#include "core/env/disk.h"
#include "core/log/block_layout.h"
#include "core/log/record.h"

namespace mortar {

// In either layout, a scan from here finds the first record.
inline constexpr std::uint64_t SEGMENT_HEAD_BYTES = 6;
inline constexpr std::size_t SCAN_BLOCK_BYTES_MIN = 64u << 10;
inline constexpr std::size_t SCAN_BLOCK_BYTES_MAX = 256u << 10;

class RecordScan {
  public:
    struct Found {
        Record record;
        std::uint64_t file_offset = 0;
        std::uint64_t end_offset = 0;
        ByteSpan bytes;
        std::optional<std::uint64_t> batch_offset = {};  // if it is the first of a batch
    };
    RecordScan(std::shared_ptr<File> file, std::uint64_t file_offset,
               std::size_t block_bytes = SCAN_BLOCK_BYTES_MAX, const Layout& layout = {})
        : file_(std::move(file)), layout_(layout), place_(file_offset), block_bytes_(block_bytes) {}

    // The record at place(), or behind the gap there, when it is valid and has this sequence; else nothing, and place() stays.
    Result<std::optional<Found>> next(Fiber& fiber, Sequence expected);
    // The first valid record from place() on whose first sequence is in low..high, anywhere or only where a batch may start.
    // place() moves past it, or stays if there is none before end_offset.
    // In the block layout it takes only records after a mark, for any other may be a payload or part of a misdirected block.
    // The sector layout has no marks and no spans, so there the skipped bytes must have room for each skipped sequence.
    Result<std::optional<Found>> search(Fiber& fiber, Sequence low, Sequence high,
                                        bool only_batch_starts, std::uint64_t end_offset);
    // Is there a byte other than zero at or behind place()?
    Result<bool> anything_behind(Fiber& fiber);
    struct EndMark {
        std::uint64_t file_offset = 0;
        Sequence last;
        bool is_alone = false;  // only zeros stand between place() and it
    };
    // In the block layout: the END mark after place() that only zeros follow.
    Result<std::optional<EndMark>> find_end_mark(Fiber& fiber);
    std::uint64_t place() const { return place_; }
    void set_place(std::uint64_t file_offset) { place_ = file_offset; }
    std::uint64_t bytes_read() const { return bytes_read_; }
    // It owns the bytes of a Found, which are otherwise valid only until the scan reads on.
    const std::shared_ptr<const void>& block() const { return block_; }
    std::size_t block_capacity() const { return block_capacity_; }
    // None of the next record has been read yet.
    bool is_block_used_up() const { return place_ >= block_offset_ + held_.size(); }
    // The size of further reads, unless a record needs more.
    void set_block_bytes(std::size_t block_bytes) { block_bytes_ = block_bytes; }

  private:
    // Up to size_bytes at file_offset, fewer at the end of the file; lives until the next call.
    Result<ByteSpan> view(Fiber& fiber, std::uint64_t file_offset, std::size_t size_bytes) {
        if (file_offset >= block_offset_ &&
            file_offset + size_bytes <= block_offset_ + held_.size())
            return held_.subspan(static_cast<std::size_t>(file_offset - block_offset_), size_bytes);
        return read_block(fiber, file_offset, size_bytes);
    }
    Result<ByteSpan> read_block(Fiber& fiber, std::uint64_t file_offset, std::size_t size_bytes);
    Result<std::optional<Found>> record_at(Fiber& fiber, std::uint64_t file_offset);
    // The record after the BATCH or INNER mark at file_offset.
    Result<std::optional<Found>> record_after_mark(Fiber& fiber, std::uint64_t file_offset);
    Result<std::optional<Found>> search_marks(Fiber& fiber, Sequence low, Sequence high,
                                              bool only_batch_starts, std::uint64_t end_offset);

    std::shared_ptr<File> file_;
    Layout layout_;
    std::uint64_t place_;
    std::size_t block_bytes_;
    std::shared_ptr<const void> block_;
    std::size_t block_capacity_ = 0;
    ByteSpan held_;  // what was read into block_
    std::uint64_t block_offset_ = 0;
    std::uint64_t bytes_read_ = 0;
};

}  // namespace mortar
