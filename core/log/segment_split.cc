#include "core/log/segment_split.h"

#include "core/log/whole_file.h"

namespace mortar {

Result<void> SegmentSplit::prepare(Fiber& fiber, LogReader& log,
                                   const std::function<Result<void>()>& may_go_on) {
    Result<void> written = write_files(fiber, log, may_go_on);
    if (written.ok()) return {};
    copy_.reset();
    // If this fails too, a later trim removes the file.
    (void)env_.disk.remove(
        fiber, join_path(directory_, segment_file_name(first()) + std::string(TMP_SUFFIX)));
    return written;
}

Result<void> SegmentSplit::write_files(Fiber& fiber, LogReader& log,
                                       const std::function<Result<void>()>& may_go_on) {
    MORTAR_ASSERT(first() <= last_);
    SegmentRewrite& copy =
        copy_.emplace(MORTAR_TRY(SegmentRewrite::begin(fiber, env_, directory_, {first(), last_})));
    while (copy.last() < last_) {
        MORTAR_TRY(may_go_on());
        const RecordBytes records =
            MORTAR_TRY(log.read_bytes(fiber, copy.last().next(), last_, SCAN_BLOCK_BYTES_MAX));
        ByteVector joined;
        joined.reserve(records.size_bytes);
        for (const ByteSpan part : records.parts)
            ByteWriter(joined).bytes(part);
        MORTAR_TRY(copy.add(fiber, joined));
    }
    MORTAR_TRY(copy.sync(fiber));
    MORTAR_TRY(write_new_file(fiber, env_.disk, join_path(directory_, NEXT_START_FILE_NAME),
                              encode_log_start(fiber, start_)));
    return may_go_on();
}

Result<std::shared_ptr<Segment>> SegmentSplit::commit(Fiber& fiber) {
    MORTAR_ASSERT(copy_ && copy_->last() == last_);
    MORTAR_TRY(copy_->put_in_place(fiber));
    const Layout layout = copy_->layout();
    copy_.reset();
    MORTAR_SOMETIMES(true, "log: a segment is split");
    auto segment = std::make_shared<Segment>(env_.disk, directory_, first(), layout);
    // This builds its index too.
    const std::optional<Segment::Located> end = MORTAR_TRY(segment->locate(fiber, last_));
    if (!end) return make_error(ErrorCode::IO_ERROR, segment->path() + ": reads differ");
    segment->set_size(end->end_offset);
    segment->close_file();
    MORTAR_TRY(publish_file(fiber, env_.disk, directory_, NEXT_START_FILE_NAME, START_FILE_NAME));
    return segment;
}

std::uint64_t add_leading_pieces(const Segment& segment, Sequence last, std::uint64_t piece_bytes,
                                 std::vector<SegmentExtent>& pieces) {
    std::uint64_t offset = 0;
    for (const IndexEntry& entry : segment.index().entries()) {
        // The index is only a hint, and may name records that were truncated.
        if (entry.sequence > last || entry.file_offset >= segment.size_bytes()) break;
        if (entry.sequence == segment.base_sequence() || entry.file_offset < offset + piece_bytes)
            continue;
        pieces.push_back({Sequence(entry.sequence.value - 1), entry.file_offset - offset});
        offset = entry.file_offset;
    }
    return offset;
}

}  // namespace mortar
