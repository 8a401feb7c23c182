#include "core/log/journal_recovery.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "core/log/unfinished_write.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr std::uint64_t JOURNAL_READ_BYTES_MAX = std::uint64_t{4} << 30;

// The records after the first sequence, up to the second.
using Range = std::pair<Sequence, Sequence>;

std::vector<Range> merge_ranges(std::vector<Range> ranges) {
    std::ranges::sort(ranges);
    std::vector<Range> merged;
    for (const Range& range : ranges) {
        if (merged.empty() || range.first > merged.back().second) merged.push_back(range);
        merged.back().second = std::max(merged.back().second, range.second);
    }
    return merged;
}

// Whether the other sections hold every record of the last `count` ones, which may have other bounds.
bool are_last_redundant(std::span<const JournalSection> sections, std::size_t count) {
    using History = std::pair<PartitionKey, std::uint64_t>;  // a log and a cut id
    std::map<History, std::vector<Range>> ranges;
    for (const JournalSection& each : sections.last(count))
        ranges.try_emplace({each.log, each.cut_id});
    for (const JournalSection& each : sections.first(sections.size() - count)) {
        if (const auto found = ranges.find({each.log, each.cut_id}); found != ranges.end())
            found->second.emplace_back(each.previous.last, each.last.last);
    }
    for (auto& [history, earlier] : ranges)
        earlier = merge_ranges(std::move(earlier));
    return std::ranges::all_of(sections.last(count), [&ranges](const JournalSection& each) {
        return std::ranges::any_of(ranges.at({each.log, each.cut_id}), [&each](const auto& range) {
            return range.first <= each.previous.last && each.last.last <= range.second;
        });
    });
}

class JournalReader {
  public:
    explicit JournalReader(Disk& disk) : disk_(disk) {}

    Result<RecoveredJournal> run(Fiber& fiber) {
        const std::vector<std::uint64_t> numbers = MORTAR_TRY(list_files(fiber));
        MORTAR_TRY(read_manifest(fiber, numbers));
        Manifest& manifest = found_.manifest;
        if (!numbers.empty()) manifest.last_file = std::max(manifest.last_file, numbers.back());
        // A file's end is in the head of the next one.
        std::optional<OpenFile> previous;
        std::vector<JournalRound> unfenced;
        for (std::uint64_t number = manifest.first_file; number <= manifest.last_file; ++number) {
            std::optional<OpenFile> file = MORTAR_TRY(read_file(fiber, number));
            if (previous && file) read_rounds(*previous, file->head.previous_end);
            if (previous && !file) unfenced.push_back(read_unfenced_file(*previous));
            previous = std::move(file);
        }
        if (previous) read_last_file(*previous);
        for (const JournalRound& round : unfenced)
            add_unfenced_round(round);
        return std::move(found_);
    }

  private:
    static constexpr std::uint64_t UNKNOWN_END = UINT64_MAX;
    struct OpenFile {
        std::string path;
        JournalHead head;
        std::shared_ptr<const ByteVector> bytes;
    };
    struct LastRound {
        std::uint64_t file_offset = 0;
        ByteSpan bytes;
        std::uint64_t next_offset = 0;
        std::size_t section_count = 0;
    };

    void note(JournalLoss loss, std::string finding) {
        if (loss <= found_.loss) return;
        found_.loss = loss;
        found_.finding = std::move(finding);
    }

    // Ascending.
    Result<std::vector<std::uint64_t>> list_files(Fiber& fiber) {
        const Result<std::vector<DirEntry>> entries = disk_.list(fiber, JOURNAL_DIRECTORY);
        std::vector<std::uint64_t> numbers;
        if (entries.is(ErrorCode::NOT_FOUND)) return numbers;
        if (!entries.ok()) return entries.error();
        for (const DirEntry& entry : *entries) {
            if (const auto number = parse_journal_file_name(entry.name)) numbers.push_back(*number);
        }
        return numbers;
    }

    Result<void> read_manifest(Fiber& fiber, const std::vector<std::uint64_t>& numbers) {
        const std::string path = join_path(JOURNAL_DIRECTORY, MANIFEST_NAME);
        const Result<ByteVector> file = read_whole_file(fiber, disk_, path, JOURNAL_READ_BYTES_MAX);
        Result<Manifest> manifest = file.ok() ? decode_manifest(*file, path) : file.error();
        if (manifest.ok()) {
            found_.manifest = std::move(manifest).value();
            return {};
        }
        if (!note_if_lost(JournalLoss::MANIFEST, path, manifest.error())) return manifest.error();
        if (!numbers.empty()) found_.manifest.first_file = numbers.front();
        return {};
    }

    bool note_if_lost(JournalLoss loss, const std::string& path, const Error& error) {
        const bool is_missing = error.code == ErrorCode::NOT_FOUND;
        if (!is_missing && error.code != ErrorCode::CHECKSUM_MISMATCH) return false;
        note(loss, is_missing ? path + " is missing" : error.detail);
        return true;
    }

    Result<std::optional<OpenFile>> read_file(Fiber& fiber, std::uint64_t number) {
        const std::string path = join_path(JOURNAL_DIRECTORY, journal_file_name(number));
        Result<ByteVector> file = read_whole_file(fiber, disk_, path, JOURNAL_READ_BYTES_MAX);
        Result<JournalHead> head = file.ok() ? decode_journal_head(*file, path) : file.error();
        if (head.ok() && head->number != number)
            head = make_error(ErrorCode::CHECKSUM_MISMATCH, path + " has another file's header");
        if (head.ok()) {
            return std::optional(
                OpenFile{path, *head, std::make_shared<const ByteVector>(std::move(file).value())});
        }
        if (!note_if_lost(JournalLoss::ROUNDS, path, head.error())) return head.error();
        return std::optional<OpenFile>();
    }

    LastRound read_rounds(const OpenFile& file, std::uint64_t end_offset) {
        const ByteSpan bytes(*file.bytes);
        const Layout layout = file.head.layout();
        std::uint64_t at = file.head.first_round_offset();
        LastRound last{at, {}, at};
        while (at < std::min<std::uint64_t>(end_offset, bytes.size())) {
            std::optional<JournalRound> round = parse_round(bytes, at, file.head.salt);
            if (!round) {
                at += layout.unit_bytes();
                continue;
            }
            if (at != last.next_offset) note_hole(file, last.next_offset);
            for (JournalSection& section : round->sections) {
                section.owner = file.bytes;
                found_.sections.push_back(std::move(section));
            }
            found_.round_bytes +=
                layout.has_blocks() ? block_ceil(round->bytes.size()) : round->bytes.size();
            last = {at, round->bytes, layout.batch_start_after(at + round->bytes.size()),
                    round->sections.size()};
            MORTAR_ASSERT(last.next_offset > at && layout.is_aligned(last.next_offset));
            at = last.next_offset;
        }
        if (end_offset != UNKNOWN_END && last.next_offset < end_offset)
            note_hole(file, last.next_offset);
        return last;
    }

    // Only the lost head of the next file said whether the sync of this one's last round had failed. Returns that round.
    JournalRound read_unfenced_file(const OpenFile& file) {
        const LastRound last = read_rounds(file, UNKNOWN_END);
        std::vector<JournalSection>& sections = found_.sections;
        const auto first = sections.end() - static_cast<std::ptrdiff_t>(last.section_count);
        JournalRound round;
        round.bytes = last.bytes;
        round.sections.assign(first, sections.end());
        sections.erase(first, sections.end());
        return round;
    }

    // J6: it may be only in the page cache, so it is repeated with the last round.
    void add_unfenced_round(const JournalRound& round) {
        found_.sections.insert(found_.sections.end(), round.sections.begin(), round.sections.end());
        if (are_last_redundant(found_.sections, round.sections.size())) return;
        const std::size_t skipped_bytes = found_.last_round.empty() ? 0 : ROUND_HEAD_BYTES;
        ByteWriter(found_.last_round).bytes(round.bytes.subspan(skipped_bytes));
        found_.is_last_round_redundant = false;
    }

    void note_hole(const OpenFile& file, std::uint64_t file_offset) {
        MORTAR_SOMETIMES(true, "journal: a synced round is corrupt");
        note(JournalLoss::ROUNDS,
             file.path + " has no valid round at offset " + std::to_string(file_offset));
    }

    void read_last_file(const OpenFile& file) {
        const LastRound last = read_rounds(file, UNKNOWN_END);
        found_.last_round.assign(last.bytes.begin(), last.bytes.end());
        found_.end_offset = last.file_offset;
        found_.is_last_round_redundant = are_last_redundant(found_.sections, last.section_count);
        // J6: exactly the last round is left out of this file.
        MORTAR_ASSERT(found_.last_round.empty() == (found_.end_offset == last.next_offset));
        MORTAR_SOMETIMES(file.head.is_reused, "journal: a start finds a reused file");
        if (is_clean_journal_end(*file.bytes, last.next_offset, file.head)) return;
        std::string torn =
            file.path + " ends with a torn round at offset " + std::to_string(last.next_offset);
        const bool is_unfinished = is_unfinished_round(*file.bytes, last.next_offset, file.head);
        MORTAR_SOMETIMES(is_unfinished, "journal: the last round was never completed");
        MORTAR_SOMETIMES(!is_unfinished, "journal: the last round is torn");
        if (!is_unfinished) return note(JournalLoss::TORN_TAIL, std::move(torn));
        if (found_.loss == JournalLoss::NONE) found_.finding = std::move(torn);
    }

    Disk& disk_;
    RecoveredJournal found_;
};

}  // namespace

Result<RecoveredJournal> recover_journal(Fiber& fiber, Disk& disk) {
    return JournalReader(disk).run(fiber);
}

Result<bool> is_journal_used(Fiber& fiber, Disk& disk, const std::string& directory) {
    const Result<std::vector<DirEntry>> entries = disk.list(fiber, directory);
    if (entries.is(ErrorCode::NOT_FOUND)) return false;
    if (!entries.ok()) return entries.error();
    return std::ranges::any_of(*entries, [](const DirEntry& entry) {
        return parse_journal_file_name(entry.name).value_or(0) > 1;
    });
}

}  // namespace mortar
