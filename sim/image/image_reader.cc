#include "sim/image/image_reader.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>

#include "core/base/assert.h"
#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/replica/replicated_log.h"
#include "sim/image/journal_view.h"

namespace mortar::sim {
namespace {

constexpr std::size_t HEAD_BYTES = 6;
constexpr std::size_t HEAD_CHECKSUM_AT = HEAD_BYTES + sizeof(std::uint64_t);
constexpr std::size_t BLOCK_HEAD_BYTES = HEAD_CHECKSUM_AT + sizeof(std::uint32_t);
constexpr std::uint64_t GAP_SECTOR_BYTES = 512;
constexpr std::uint64_t GAP_BYTES_MIN = 4;
constexpr std::uint64_t INNER_GAP_BYTES = 8;
constexpr std::uint64_t MARKED_BLOCK_BYTES = 4096;
constexpr std::uint64_t BLOCK_MARK_BYTES = 16;
// A look at what is new reads little; one at a whole log soon reads much at a time.
constexpr std::uint64_t WINDOW_BYTES_MIN = 2 * 1024;
constexpr std::uint64_t WINDOW_BYTES_MAX = 16 * 1024;

template <class T>
T number(ByteSpan bytes, std::size_t at) {
    return load_be<T>(bytes.data() + at);
}

// Where the record after the offset `here` stands in a segment with blocks. len: the four bytes there.
std::uint64_t skip_gap_and_mark(std::uint64_t here, std::uint64_t len) {
    if (here % MARKED_BLOCK_BYTES == 0) return here + BLOCK_MARK_BYTES;
    if (len != 0) return here;
    const std::uint64_t block =
        (here + GAP_BYTES_MIN + MARKED_BLOCK_BYTES - 1) / MARKED_BLOCK_BYTES;
    return block * MARKED_BLOCK_BYTES + BLOCK_MARK_BYTES;
}

// Without blocks, zeros fill up to the next sector; at a sector's start they set a later record of the same write apart.
std::uint64_t skip_sector_gap(std::uint64_t here) {
    if (here % GAP_SECTOR_BYTES == 0) return here + INNER_GAP_BYTES;
    return (here + GAP_BYTES_MIN + GAP_SECTOR_BYTES - 1) / GAP_SECTOR_BYTES * GAP_SECTOR_BYTES;
}

// The salt follows from the segment's name, unless an interrupted truncation has left its new, empty segment under a later name.
// The broker then goes on with the salt in the header.
std::uint64_t salt_of_segment(ByteSpan header, const std::string& directory,
                              std::uint64_t base_sequence) {
    const std::uint64_t of_directory = std::uint64_t{crc32c(as_byte_span(directory))} << 32;
    const std::uint64_t of_name = of_directory ^ base_sequence;
    if (header.size() < BLOCK_HEAD_BYTES ||
        crc32c(header.first(HEAD_CHECKSUM_AT)) != number<std::uint32_t>(header, HEAD_CHECKSUM_AT))
        return of_name;
    const std::uint64_t of_header = number<std::uint64_t>(header, HEAD_BYTES);
    const bool is_from_truncation = base_sequence - (of_header ^ of_directory) <= UINT32_MAX;
    return is_from_truncation ? of_header : of_name;
}

// Whether the mark was written at this offset of the segment that has this salt.
bool is_own_mark(ByteSpan mark, std::uint64_t salt, std::uint64_t offset) {
    std::array<std::byte, 32> covered{};
    store_be(covered.data(), salt);
    store_be(&covered[8], offset);
    store_be(&covered[16], std::uint64_t{number<std::uint32_t>(mark, 0)});
    store_be(&covered[24], number<std::uint64_t>(mark, 8));
    return crc32c(covered) == number<std::uint32_t>(mark, 4);
}

// Behind magic, version and checksum.
std::uint64_t first_number_of(const Image& image, const std::string& path) {
    constexpr std::uint64_t NUMBER_AT = 9;
    const std::vector<std::byte> bytes = image.read(path, NUMBER_AT, sizeof(std::uint64_t));
    return bytes.size() == sizeof(std::uint64_t) ? number<std::uint64_t>(bytes, 0) : 0;
}

}  // namespace

std::optional<SeenState> read_state(const Image& image) {
    constexpr std::size_t PROMISED_AT = 27;
    constexpr std::size_t INSTALLED_AT = 37;
    constexpr std::size_t READ_BYTES = INSTALLED_AT + sizeof(std::uint64_t);
    const std::vector<std::byte> bytes = image.read("replica/state", 0, READ_BYTES);
    if (bytes.size() < READ_BYTES) return std::nullopt;
    return SeenState{LeaderEpoch(number<std::uint64_t>(bytes, PROMISED_AT)),
                     LeaderEpoch(number<std::uint64_t>(bytes, INSTALLED_AT))};
}

Sequence checkpointed_through(const Image& image, PartitionKey key) {
    if (key == METADATA_LOG) return Sequence(first_number_of(image, "metadata/durable.mmd"));
    const std::string folder = partition_folder(key.topic_id.value, key.partition.value);
    const std::uint64_t next = first_number_of(image, folder + "/checkpoint.mqc");
    return Sequence(next == 0 ? 0 : next - 1);
}

Sequence windows_through(const Image& image, PartitionKey key) {
    const std::string folder = partition_folder(key.topic_id.value, key.partition.value);
    return Sequence(first_number_of(image, folder + "/producers.mqp"));
}

std::uint64_t read_cut_id(const Image& image, PartitionKey key) {
    constexpr std::uint64_t CUT_ID_AT = 21;
    const std::string folder = partition_folder(key.topic_id.value, key.partition.value);
    const std::vector<std::byte> bytes =
        image.read(folder + "/checkpoint.mqc", CUT_ID_AT, sizeof(std::uint64_t));
    return ByteReader(bytes).u64();
}

std::vector<std::byte> checked_body(const std::vector<std::byte>& bytes) {
    constexpr std::size_t CHECKSUM_AT = 4;
    constexpr std::size_t VERSION_AT = 8;
    if (bytes.size() <= VERSION_AT ||
        crc32c(ByteSpan(bytes).subspan(VERSION_AT)) != number<std::uint32_t>(bytes, CHECKSUM_AT))
        return {};
    return {bytes.begin() + VERSION_AT + 1, bytes.end()};
}

std::vector<std::byte> read_checked_file(const Image& image, const std::string& path,
                                         std::uint64_t size_bytes) {
    return checked_body(image.read(path, 0, size_bytes));
}

SeenEnd read_start_file(const Image& image, const std::string& path) {
    const std::vector<std::byte> body = read_checked_file(image, path);
    ByteReader reader(body);
    const std::uint64_t trimmed = reader.u64();
    return {trimmed, reader.u64()};
}

std::string partition_folder(std::uint32_t topic_id, std::uint16_t partition) {
    return "topics/" + std::to_string(topic_id) + "/" + std::to_string(partition);
}

std::optional<PartitionKey> log_of_folder(std::string_view folder) {
    constexpr std::string_view TOPICS = "topics/";
    if (!folder.starts_with(TOPICS)) return std::nullopt;
    PartitionKey key;
    const char* end = folder.data() + folder.size();
    const char* slash = std::from_chars(folder.data() + TOPICS.size(), end, key.topic_id.value).ptr;
    if (slash == end || *slash != '/') return std::nullopt;
    if (std::from_chars(slash + 1, end, key.partition.value).ptr != end) return std::nullopt;
    return key;
}

std::optional<std::uint64_t> base_of_segment(const std::string& path) {
    constexpr std::size_t DIGITS = 20;
    constexpr std::string_view ENDING = ".seg";
    if (path.size() < DIGITS + ENDING.size() || !path.ends_with(ENDING)) return std::nullopt;
    const std::size_t begin = path.size() - DIGITS - ENDING.size();
    if (begin != 0 && path[begin - 1] != '/') return std::nullopt;
    return std::strtoull(path.c_str() + begin, nullptr, 10);
}

void LogFollower::forget() {
    segments_.clear();
    records_.clear();
    folder_stamp_ = 0;
    journaled_from_ = UINT64_MAX;
}

void LogFollower::forget_from(std::uint64_t base_sequence) {
    std::erase_if(segments_, [base_sequence](const auto& each) {
        return each.second.base_sequence >= base_sequence;
    });
    records_.erase(records_.lower_bound(base_sequence), records_.end());
    if (base_sequence <= journaled_from_) journaled_from_ = UINT64_MAX;
    folder_stamp_ = 0;
}

std::uint64_t LogFollower::forget_changed(const Image& image) {
    list_segments(image);
    if (std::exchange(has_new_start_, false)) {
        forget();
        return 0;
    }
    std::uint64_t from = forget_changed_segments(image);
    if (!has_journal(image) && journaled_from_ == UINT64_MAX) return from;
    from = std::min({from, journaled_from_, records_.empty() ? 0 : records_.rbegin()->first + 1});
    records_.erase(records_.lower_bound(from), records_.end());
    journaled_from_ = UINT64_MAX;
    return from;
}

std::uint64_t LogFollower::forget_changed_segments(const Image& image) {
    std::uint64_t base_before = 0;
    for (const auto& [path, segment] : segments_) {
        if (segment.is_listed && segment.stamp != 0 && image.stamp(path) == segment.stamp) {
            base_before = segment.base_sequence;
            continue;
        }
        // Without its successor a segment may count further than it was read.
        const std::uint64_t from = segment.is_listed ? segment.base_sequence : base_before;
        forget_from(from);
        return from;
    }
    return NOTHING_CHANGED;
}

void LogFollower::list_segments(const Image& image) {
    const std::uint64_t stamp = image.stamp ? image.stamp(folder_) : 0;
    if (stamp != 0 && stamp == folder_stamp_) return;
    folder_stamp_ = stamp;
    for (auto& [path, segment] : segments_)
        segment.is_listed = false;
    const SeenEnd start = read_start_file(image, folder_ + "/start.mqs");
    if (std::exchange(start_, start) != start) has_new_start_ = true;
    for (const std::string& name : image.names(folder_)) {
        const std::optional<std::uint64_t> base_sequence = base_of_segment(name);
        if (!base_sequence || (start.sequence != 0 && *base_sequence <= start.sequence)) continue;
        Segment& segment = segments_[folder_ + "/" + name];
        segment.base_sequence = *base_sequence;
        segment.is_listed = true;
    }
}

std::vector<SeenRecord> LogFollower::advance(const Image& image) {
    std::vector<SeenRecord> found;
    list_segments(image);
    if (std::exchange(has_new_start_, false)) {
        forget();
        list_segments(image);
    }
    if (records_.empty()) add_trimmed(image, found);
    const auto next_listed = [this](auto from) {
        return std::find_if(from, segments_.end(),
                            [](const auto& each) { return each.second.is_listed; });
    };
    for (auto at = next_listed(segments_.begin()); at != segments_.end();) {
        const auto next = next_listed(std::next(at));
        const bool is_last = next == segments_.end();
        // A closed segment that was read once does not grow any more once its successor was read too.
        const bool is_closed = !is_last && next->second.offset != 0;
        const std::uint64_t end_sequence = is_last ? UINT64_MAX : next->second.base_sequence;
        if (!is_closed) advance_segment(image, at->first, at->second, end_sequence, found);
        at = next;
    }
    add_journaled(image, found);
    return found;
}

std::optional<std::uint64_t> LogFollower::masked_by_journal(const Image& image) const {
    const auto last = std::find_if(segments_.rbegin(), segments_.rend(),
                                   [](const auto& each) { return each.second.is_listed; });
    if (last == segments_.rend() || !records_.contains(journaled_from_)) return std::nullopt;
    const auto& [path, segment] = *last;
    const std::uint64_t end_mark_at = skip_gap_and_mark(segment.offset, 0) - BLOCK_MARK_BYTES;
    for (std::uint64_t offset = segment.offset;;) {
        const std::vector<std::byte> window = image.read(path, offset, WINDOW_BYTES_MAX);
        if (window.empty()) return std::nullopt;
        for (const std::byte each : window) {
            const bool is_mark = segment.has_blocks && offset >= end_mark_at &&
                                 offset < end_mark_at + BLOCK_MARK_BYTES;
            if (each != std::byte{0} && !is_mark) return journaled_from_;
            ++offset;
        }
    }
}

void LogFollower::add_trimmed(const Image& image, std::vector<SeenRecord>& found) {
    if (start_.sequence == 0 || image.trimmed == nullptr) return;
    const auto removed = image.trimmed->find(log_of_folder(folder_).value());
    if (removed == image.trimmed->end()) return;
    for (const auto& [sequence, record] : removed->second) {
        if (sequence > start_.sequence) return;
        records_.emplace_hint(records_.end(), sequence, record);
        found.push_back(record);
    }
}

void LogFollower::add_journaled(const Image& image, std::vector<SeenRecord>& found) {
    const std::optional<PartitionKey> key = log_of_folder(folder_);
    if (!key || !has_journal(image)) return;
    if (image.journal == nullptr && own_journal_ == nullptr)
        own_journal_ = std::make_shared<JournalView>();
    JournalView& journal = image.journal != nullptr ? *image.journal : *own_journal_;
    journal.refresh(image);
    const std::uint64_t cut_id = read_cut_id(image, *key);
    SeenEnd end = start_;
    if (!records_.empty() && records_.rbegin()->first > end.sequence)
        end = {records_.rbegin()->first, records_.rbegin()->second.leader_epoch};
    while (const JournalView::Entry* next = journal.find(*key, cut_id, end.sequence + 1)) {
        const ParsedRecord& parsed = next->record;
        if (next->previous_epoch != end.leader_epoch || parsed.head.sequence != end.sequence + 1)
            return;
        end = {parsed.last(), parsed.head.leader_epoch};
        journaled_from_ = std::min(journaled_from_, parsed.head.sequence);
        for (const SeenRecord& record : parsed.messages())
            add_new(record, parsed.value, found);
    }
}

void LogFollower::add_stored(const ParsedRecord& parsed, std::vector<SeenRecord>& found) {
    for (const SeenRecord& record : parsed.messages()) {
        const bool was_journaled =
            record.sequence >= journaled_from_ && records_.contains(record.sequence);
        if (record.sequence >= journaled_from_) journaled_from_ = record.sequence + 1;
        if (was_journaled) {
            records_[record.sequence] = record;
        } else {
            add_new(record, parsed.value, found);
        }
    }
}

void LogFollower::add_new(const SeenRecord& record, ByteSpan value,
                          std::vector<SeenRecord>& found) {
    records_.emplace_hint(records_.end(), record.sequence, record);
    found.push_back(record);
    if (on_value_ && record.is_plain()) on_value_(record, value);
}

LogFollower::WindowEnd LogFollower::read_window(ByteSpan window, Segment& segment,
                                                std::uint64_t end_sequence,
                                                std::vector<SeenRecord>& found) {
    const std::uint64_t offset = segment.offset;
    std::size_t zero_skipped_to = 0;
    for (std::size_t in = 0; window.size() - in >= 4;) {
        std::uint64_t len = number<std::uint32_t>(window, in);
        if (segment.has_blocks) {
            const std::uint64_t next = skip_gap_and_mark(offset + in, len) - offset;
            if (next + 4 > window.size()) break;
            const bool follows_mark = next != in;
            in = static_cast<std::size_t>(next);
            len = number<std::uint32_t>(window, in);
            // The records of a misdirected block are valid, and may even have the expected sequences.
            const bool is_foreign = len != 0 && follows_mark &&
                                    !is_own_mark(window.subspan(in - BLOCK_MARK_BYTES),
                                                 segment.salt, offset + in - BLOCK_MARK_BYTES);
            MORTAR_SOMETIMES(is_foreign && parse_seen_record(window.subspan(in)).has_value(),
                             "observer: a segment holds a misdirected record");
            if (len == 0 || is_foreign) return WindowEnd::SEGMENT_ENDS;
        } else if (len == 0) {
            if (in == zero_skipped_to && in != 0) return WindowEnd::SEGMENT_ENDS;
            const std::uint64_t next = skip_sector_gap(offset + in) - offset;
            if (next > window.size()) break;
            zero_skipped_to = in = static_cast<std::size_t>(next);
            continue;
        }
        if (len + 4 > window.size() - in) return WindowEnd::RECORD_CONTINUES;
        const std::optional<ParsedRecord> parsed = parse_seen_record(window.subspan(in));
        // A misdirected block may bring records of an earlier segment, which would outlive the repair of this one.
        if (!parsed || parsed->head.sequence < segment.base_sequence) break;
        if (parsed->head.sequence < end_sequence) add_stored(*parsed, found);
        in += parsed->size_bytes;
        // Only up to the last intact record: the zeros after it may be filled later.
        segment.offset = offset + in;
    }
    return WindowEnd::NO_RECORD;
}

void LogFollower::advance_segment(const Image& image, const std::string& path, Segment& segment,
                                  std::uint64_t end_sequence, std::vector<SeenRecord>& found) {
    const std::uint64_t stamp = image.stamp ? image.stamp(path) : 0;
    if (stamp != 0 && stamp == segment.stamp) return;
    segment.stamp = stamp;
    if (segment.offset <= HEAD_BYTES) {
        const std::vector<std::byte> header = image.read(path, 0, BLOCK_HEAD_BYTES);
        segment.has_blocks = header.size() >= HEAD_BYTES && header[HEAD_BYTES - 1] == std::byte{2};
        // A misdirected block in place of the header has valid records, and no mark would show that they are foreign.
        if (!segment.has_blocks && !as_string_view(header).starts_with("MMQS")) return;
        segment.salt = salt_of_segment(header, folder_, segment.base_sequence);
    }
    segment.offset = std::max(segment.offset, segment.has_blocks ? MARKED_BLOCK_BYTES : HEAD_BYTES);
    // With blocks it reaches past the longest gap.
    std::uint64_t window_bytes = WINDOW_BYTES_MIN + (segment.has_blocks ? MARKED_BLOCK_BYTES : 0);
    while (true) {
        const std::uint64_t offset = segment.offset;
        const std::vector<std::byte> window = image.read(path, offset, window_bytes);
        const WindowEnd end = read_window(window, segment, end_sequence, found);
        const bool has_progressed = segment.offset != offset;
        const bool is_file_end = window.size() < window_bytes;
        if (end == WindowEnd::SEGMENT_ENDS) return;
        if (end == WindowEnd::NO_RECORD && (is_file_end || !has_progressed)) return;
        if (is_file_end && !has_progressed) return;  // the file ends inside the record
        window_bytes =
            has_progressed ? std::min(window_bytes * 4, WINDOW_BYTES_MAX) : window_bytes * 2;
    }
}

}  // namespace mortar::sim
