#include "core/log/log_reader.h"

#include <algorithm>
#include <optional>
#include <type_traits>

namespace mortar {
namespace {

void add_unstored(RecordBatch& batch, const Record& record, const JournalLink::Unstored& unstored) {
    batch.add(record, unstored.chunk, unstored.chunk->capacity);
}

void add_unstored(RecordBytes& batch, const Record& record, const JournalLink::Unstored& unstored) {
    batch.add(record.sequence, record.last(), unstored.bytes, unstored.chunk);
}

}  // namespace

// These records are in memory until their write-back, for which a full disk has no room.
template <class Batch>
Result<Batch> LogReader::read_unstored(Sequence from, Sequence through, std::uint64_t max_bytes) {
    Batch batch;
    std::uint64_t bytes = 0;
    for (const JournalLink::Unstored& unstored : appender_.link().unstored_from(from)) {
        const Result<Record> record = parse_record(unstored.bytes);
        if (!record.ok() && bytes > 0) break;
        if (!record.ok()) {
            mark_corrupt(appender_.link().record_start(from), record.error());
            return record.error();
        }
        add_unstored(batch, *record, unstored);
        bytes += unstored.bytes.size();
        if (unstored.end.last >= through || bytes >= max_bytes) break;
    }
    return batch;
}

// From the tail cache, from the records that await their write-back, or from the segment.
template <class Batch, class ReadCached>
Result<Batch> LogReader::read_as(Fiber& fiber, Sequence from, Sequence through,
                                 std::uint64_t max_bytes, const ReadCached& read_cached,
                                 Result<Batch> (Segment::*stored)(Fiber&, const SegmentRead&)) {
    MORTAR_ASSERT(from.value > 0 && from <= through);
    const std::uint64_t truncation_count = segments_.truncation_count();
    const auto was_truncated = [&] { return segments_.truncation_count() != truncation_count; };
    std::optional<Quota::Claim> disk_read;
    while (!was_truncated()) {
        if (from <= segments_.trimmed().last) return trimmed_error(from);
        if (appender_.cache().holds(from)) {
            Result<Batch> batch = read_cached();
            if (batch.is(ErrorCode::CHECKSUM_MISMATCH))
                mark_corrupt(appender_.cache().record_start(from), batch.error());
            return batch;
        }
        if (from > appender_.stored().sequence) {
            // Recovery read nothing after the corruption.
            if (status_.claimed_end())
                return make_error(ErrorCode::CHECKSUM_MISMATCH, status_.name());
            if (!status_.failure() && !appender_.link().unstored_from(from).empty())
                return read_unstored<Batch>(from, through, max_bytes);
            MORTAR_TRY(appender_.wait_for_write_back(fiber));
            continue;
        }
        // Replication reads bytes. It has one reader for each peer, and must not queue behind consumers.
        if (std::is_same_v<Batch, RecordBatch> && !disk_read.has_value()) {
            const Mutex::Guard first = MORTAR_TRY(disk_queue_.lock(fiber));
            MORTAR_TRY(disk_read.emplace(disk_reads_, 1).wait(fiber));
            continue;
        }
        const SegmentList::Found found = segments_.find(from);
        MORTAR_ASSERT(found.segment != nullptr);
        Segment& segment = *found.segment;
        const Sequence last = found.last_at_most(appender_.stored().sequence);
        segments_.touch(segment);
        Result<Batch> batch =
            (segment.*stored)(fiber, {from, std::min(through, last), max_bytes, last});
        if (was_truncated()) break;
        if (batch.ok()) return batch;
        if (segments_.is_being_removed(segment)) break;
        // Otherwise a split has moved the record to another file.
        if (batch.is(ErrorCode::CANCELLED) || segment.base_sequence() > segments_.trimmed().last)
            return on_read_failed(segment, batch.error());
    }
    return truncated_error(from);
}

Result<RecordBatch> LogReader::read(Fiber& fiber, Sequence from, Sequence through,
                                    std::uint64_t max_bytes) {
    MORTAR_ASSERT(through <= appender_.durable());
    const auto read_cached = [&] { return appender_.cache().read(from, through, max_bytes); };
    return read_as<RecordBatch>(fiber, from, through, max_bytes, read_cached, &Segment::read);
}

Result<RecordBytes> LogReader::read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                          std::uint64_t max_bytes) {
    MORTAR_ASSERT(through <= appender_.claimed_end().last);
    const auto read_cached = [&] {
        return appender_.cache().read_bytes(from, through, max_bytes, appender_.durable());
    };
    return read_as<RecordBytes>(fiber, from, through, max_bytes, read_cached, &Segment::read_bytes);
}

Result<LeaderEpoch> LogReader::epoch_at(Fiber& fiber, Sequence sequence) {
    for (const LogEnd& known : {appender_.claimed_end(), segments_.trimmed()}) {
        if (sequence == known.last) return known.leader_epoch;
    }
    return MORTAR_TRY(record_end(fiber, sequence)).leader_epoch;
}

Result<LogEnd> LogReader::record_end(Fiber& fiber, Sequence sequence) {
    const RecordBytes one = MORTAR_TRY(read_bytes(fiber, sequence, sequence, 1));
    return LogEnd{one.last, MORTAR_TRY(parse_record(one.parts.front())).leader_epoch};
}

Result<LogStart> LogReader::read_start(Fiber& fiber) {
    if (segments_.trimmed().last == Sequence(0))
        return make_error(ErrorCode::NOT_FOUND, status_.name());
    Result<LogStart> start = read_log_start(fiber, segments_.disk(), segments_.directory());
    if (!start.is(ErrorCode::CHECKSUM_MISMATCH) && !start.is(ErrorCode::NOT_FOUND)) return start;
    if (!status_.is_closing()) status_.fail(start.error());
    return make_error(ErrorCode::LOG_CLOSED, start.error().detail);
}

Result<Scrubbed> LogReader::scrub(Fiber& fiber, Sequence from, std::uint64_t max_bytes) {
    if (from == status_.corrupt_from()) reopen_if_readable(fiber, from);
    if (from <= segments_.trimmed().last) MORTAR_TRY(read_start(fiber));
    from = std::max(from, segments_.trimmed().last.next());
    const SegmentList::Found found = segments_.find(from);
    const Sequence last = found.last_at_most(appender_.stored().sequence);
    if (status_.corrupt_from() || from > last || found.segment == nullptr) return Scrubbed{};
    Segment& segment = *found.segment;
    const std::uint64_t truncation_count = segments_.truncation_count();
    // Usually nobody else reads there, so the file does not stay open for this.
    const bool was_open = segment.is_open();
    const Result<void> head =
        from == segment.base_sequence() ? scrub_head(fiber, segment) : Result<void>();
    if (!head.ok() && !head.is(ErrorCode::NOT_FOUND)) return head.error();
    const Result<RecordBytes> batch = segment.read_bytes(fiber, {from, last, max_bytes, last});
    if (!was_open) segment.close_file();
    if (segments_.truncation_count() != truncation_count ||
        (!batch.ok() && segments_.is_being_removed(segment)))
        return truncated_error(from);
    if (!batch.ok()) return on_read_failed(segment, batch.error());
    MORTAR_ASSERT(batch->first <= from && batch->last <= last);
    return Scrubbed{batch->last, batch->record_count, batch->size_bytes};
}

// A read error has passed, or a file is back. Recovery decides what the log holds then.
void LogReader::reopen_if_readable(Fiber& fiber, Sequence corrupt_from) {
    if (!is_readable(fiber, corrupt_from)) {
        was_read_again_ = true;
        return;
    }
    // Recovery also rejects records that can be read, and would do so again.
    if (status_.claimed_end() && !was_read_again_) return;
    if (corrupt_from != status_.corrupt_from() || status_.is_closing() || status_.is_truncating())
        return;
    status_.fail(make_error(ErrorCode::LOG_CLOSED,
                            "record " + std::to_string(corrupt_from.value) + " can be read again"));
}

bool LogReader::is_readable(Fiber& fiber, Sequence sequence) {
    const auto [segment, last] = segments_.find(sequence);
    if (segment == nullptr) return false;
    segment->close_file();
    if (!scrub_head(fiber, *segment).ok()) return false;
    // The padding before the record counts too.
    const Sequence from = std::max(segment->base_sequence(), Sequence(sequence.value - 1));
    const Result<RecordBytes> read = segment->read_bytes(
        fiber, {from, sequence, UINT64_MAX, last.value_or(appender_.claimed_end().last)});
    return read.ok() && read->last >= sequence;
}

// Whatever the file says now, this program wrote and synced a head that it can read.
Result<void> LogReader::scrub_head(Fiber& fiber, Segment& segment) {
    const ByteVector written = encode_segment_head(segment.layout());
    ByteVector head(written.size());
    const std::uint64_t truncation_count = segments_.truncation_count();
    const std::shared_ptr<File> file = MORTAR_TRY(segment.file(fiber));
    const std::size_t count = MORTAR_TRY(file->read_at(fiber, 0, head));
    if (count == head.size() && head == written) return {};
    // The empty segment of a truncation bears this name for a while, and has another head.
    if (segments_.truncation_count() != truncation_count || segments_.is_being_removed(segment))
        return truncated_error(segment.base_sequence());
    Error error = make_error(ErrorCode::CHECKSUM_MISMATCH, segment.path() + ": no segment head");
    mark_corrupt(segment.base_sequence(), error);
    return error;
}

Error LogReader::on_read_failed(const Segment& segment, const Error& error) {
    if (error.code == ErrorCode::CHECKSUM_MISMATCH) mark_corrupt(segment.mismatched(), error);
    if (error.code != ErrorCode::NOT_FOUND) return error;
    // Unless this log removed the file, somebody else did.
    const Sequence first = segment.base_sequence();
    if (first <= segments_.trimmed().last) return trimmed_error(first);
    if (status_.is_closing()) return status_.closed_error();
    mark_corrupt(first, error);
    return make_error(ErrorCode::CHECKSUM_MISMATCH, error.detail);
}

void LogReader::mark_corrupt(Sequence sequence, const Error& found) {
    if (sequence > segments_.trimmed().last) status_.mark_corrupt(sequence, found);
}

Error LogReader::trimmed_error(Sequence from) const {
    return make_error(ErrorCode::NOT_FOUND,
                      status_.name() + ": record " + std::to_string(from.value) + " is trimmed");
}

Error LogReader::truncated_error(Sequence from) const {
    MORTAR_SOMETIMES(true, "log: cut while it was read");
    return make_error(ErrorCode::NOT_FOUND,
                      status_.name() + ": cut while " + std::to_string(from.value) + " was read");
}

}  // namespace mortar
