#include "tools/dump/segment_dump.h"

#include <algorithm>
#include <iostream>

#include "core/log/segment.h"
#include "tools/dump/input.h"
#include "tools/dump/record_dump.h"

namespace mortar::dump {
namespace {

// The next offset where a whole record stands, or the end.
std::size_t find_record(ByteSpan bytes, std::size_t from) {
    while (from < bytes.size()) {
        const ByteSpan rest = bytes.subspan(from);
        if (looks_like_record(rest) && parse_record(rest).ok()) break;
        ++from;
    }
    return from;
}

// Skips the gap between two batches.
std::size_t record_place(ByteSpan bytes, std::size_t at) {
    const bool is_gap =
        bytes.size() - at >= RECORD_LEN_FIELD_BYTES && load_be<std::uint32_t>(&bytes[at]) == 0;
    return is_gap ? std::min<std::size_t>(place_after_zero(at), bytes.size()) : at;
}

// A batch is written only after the previous one is synced.
bool has_later_batch(ByteSpan bytes, std::size_t after) {
    for (std::size_t at = sector_ceil(after + 1); at < bytes.size(); at += SECTOR_BYTES) {
        if (looks_like_record(bytes.subspan(at)) && parse_record(bytes.subspan(at)).ok())
            return true;
    }
    return false;
}

bool is_record_cut_short(ByteSpan bytes, std::size_t at) {
    const std::size_t end = written_end(bytes);
    if (end < at + RECORD_FIXED_BYTES) return true;
    return looks_like_record(bytes.subspan(at)) &&
           end < at + RECORD_LEN_FIELD_BYTES + load_be<std::uint32_t>(&bytes[at]);
}

// place: null for a segment by itself.
Dumped walk_segment(ByteSpan bytes, const std::string& path, const PlaceInLog* place, LogEnd& end) {
    const Result<bool> head = check_segment_head(bytes, path);
    if (!head.ok()) {
        std::cerr << head.error().to_string() << "\n";
        return {false, false};
    }
    const bool ends_log = place != nullptr && !place->next_base;
    const std::size_t used = written_end(bytes);
    Dumped dumped{*head || (ends_log && used == 0), true};
    std::cout << "segment format_version=1 header_version=1 file_bytes=" << bytes.size()
              << (dumped.sound ? "" : " DAMAGE: no head") << "\n";
    std::uint64_t record_count = 0;
    std::optional<Sequence> last;
    std::optional<Sequence> expected;
    if (place != nullptr) expected = place->base;
    std::size_t at = SEGMENT_HEAD_BYTES;
    while (at < bytes.size() && (place == nullptr || expected != place->next_base)) {
        const std::size_t start = record_place(bytes, at);
        if (const Result<Record> record = parse_record(bytes.subspan(start)); record.ok()) {
            dumped.add(
                {print_record(*record, start, starts_batch(start, SEGMENT_HEAD_BYTES)), true});
            if (expected && record->sequence != *expected)
                dumped.add(report_damage("offset=" + std::to_string(start) + " sequence " +
                                         std::to_string(expected->value) + " expected"));
            last = record->sequence;
            expected = record->sequence.next();
            end = {record->sequence, record->leader_epoch};
            ++record_count;
            at = start + record_bytes(*record);
            continue;
        }
        if (written_end(bytes.subspan(at)) == 0) break;
        if (ends_log && !has_later_batch(bytes, start) &&
            (is_record_cut_short(bytes, start) || place->journal_continues(end))) {
            std::cout << "unfinished write offset=" << start << "\n";
            break;
        }
        const std::size_t next = find_record(bytes, at + 1);
        dumped.add(report_damage(
            "offset=" + std::to_string(at) + " no valid record before offset " +
            std::to_string(next) +
            (next == bytes.size() ? " (the end: damage or an unfinished write)" : "")));
        at = next;
    }
    std::cout << "end records=" << record_count;
    if (last) std::cout << " last_sequence=" << last->value;
    std::cout << " records_end=" << std::min(at, bytes.size()) << "\n";
    return dumped;
}

}  // namespace

Dumped dump_segment(ByteSpan bytes, const std::string& path) {
    LogEnd end;
    return walk_segment(bytes, path, nullptr, end);
}

Dumped dump_segment_of_log(ByteSpan bytes, const std::string& path, const PlaceInLog& place,
                           LogEnd& end) {
    return walk_segment(bytes, path, &place, end);
}

}  // namespace mortar::dump
