#include "sim/image/journal_view.h"

#include <cstdlib>
#include <utility>

#include "core/base/assert.h"
#include "core/base/bytes.h"
#include "core/base/hash.h"

namespace mortar::sim {
namespace {

constexpr const char* MANIFEST_PATH = "journal/manifest";
constexpr std::uint64_t JOURNAL_VERSION_AT = 8;
constexpr std::uint64_t JOURNAL_HEAD_SIZE = 33;
constexpr std::uint64_t JOURNAL_BLOCK_SIZE = 4096;
constexpr std::uint64_t ROUND_HEAD_SIZE = 16;
constexpr std::uint64_t MIN_GAP_AFTER_ROUND = 4;

// Its sections; nothing unless a valid round starts there.
std::vector<std::byte> read_round(const Image& image, const std::string& path, std::uint64_t offset,
                                  std::uint64_t salt) {
    const std::vector<std::byte> head = image.read(path, offset, ROUND_HEAD_SIZE);
    ByteReader reader(head);
    if (reader.u64() != salt + offset) return {};
    std::vector<std::byte> sections = image.read(path, offset + ROUND_HEAD_SIZE, reader.u32());
    if (crc32c(sections) != reader.u32()) return {};
    return sections;
}

PartitionKey read_journaled_key(ByteReader& reader) {
    const PartitionKey key{TopicId(reader.u16()), PartitionIndex(reader.u16())};
    const bool long_key_follows = key.topic_id.value == 0 && key.partition.value == UINT16_MAX;
    if (!long_key_follows) return key;
    return {TopicId(reader.u32()), PartitionIndex(reader.u16())};
}

}  // namespace

void JournalView::refresh(const Image& image) {
    const std::uint64_t stamp = image.stamp ? image.stamp("journal") : 0;
    if (stamp == 0 || std::exchange(directory_stamp_, stamp) != stamp) list_files(image);
    for (auto& [number, file] : files_)
        read_on(image, number, file);
}

void JournalView::on_corrupted() {
    was_corrupted_ = true;
    directory_stamp_ = 0;
    for (auto& [number, file] : files_)
        file = {0, file.salt, file.previous_end, 0, 0, {}, {}, {}, true, file.alignment};
}

void JournalView::list_files(const Image& image) {
    const std::vector<std::byte> manifest = read_checked_file(image, MANIFEST_PATH);
    const std::uint64_t first_file = ByteReader(manifest).u64();
    paths_.clear();
    std::map<std::uint64_t, File> known = std::exchange(files_, {});
    for (const std::string& name : image.names("journal")) {
        const std::uint64_t number = std::strtoull(name.c_str(), nullptr, 10);
        if (!name.ends_with(".jnl") || number < first_file) continue;
        files_[number] = std::move(known[number]);
        paths_[number] = "journal/" + name;
    }
}

void JournalView::read_on(const Image& image, std::uint64_t number, File& file) {
    const std::string& path = paths_.at(number);
    const std::uint64_t stamp = image.stamp ? image.stamp(path) : 0;
    if (stamp != 0 && stamp == file.stamp) return;
    // Read only once, because a real broker may free the file at any time.
    const std::vector<std::byte> start = image.read(path, 0, JOURNAL_HEAD_SIZE);
    std::vector<std::byte> head = checked_body(start);
    const bool is_misdirected = !head.empty() && ByteReader(head).u64() != number;
    MORTAR_SOMETIMES(is_misdirected, "observer: a journal file has another one's head");
    if (is_misdirected) head.clear();
    // A file that is prepared for reuse can lose its new head before it has its new name. Its first round shows the salt.
    if (was_corrupted_ && head.empty() && file.salt == 0) {
        const std::vector<std::byte> first = image.read(path, JOURNAL_BLOCK_SIZE, ROUND_HEAD_SIZE);
        const std::uint64_t shown = ByteReader(first).u64() - JOURNAL_BLOCK_SIZE;
        if (!read_round(image, path, JOURNAL_BLOCK_SIZE, shown).empty()) {
            file.salt = shown;
            file.previous_end = UINT64_MAX;
            file.alignment = JOURNAL_BLOCK_SIZE;
        }
    }
    ByteReader reader(head);
    (void)reader.u64();  // number
    // The broker goes on writing to a file whose head is corrupt.
    const std::uint64_t salt = head.empty() ? file.salt : reader.u64();
    const std::uint64_t previous_end = head.empty() ? file.previous_end : reader.u64();
    if (!head.empty()) file.alignment = start[JOURNAL_VERSION_AT] == std::byte{1} ? 512 : 4096;
    const std::uint64_t alignment = file.alignment;
    // A crash or a failed sync can take the last round away.
    if (salt != file.salt || file.rounds.empty() ||
        read_round(image, path, file.last_round_offset, salt) != file.rounds.back())
        file = {0,        salt,      previous_end,
                0,        alignment, {},
                {},       {},        salt == file.salt && file.has_holes,
                alignment};
    file.stamp = stamp;
    for (std::uint64_t at = file.next_offset;;) {
        std::vector<std::byte> sections = read_round(image, path, at, salt);
        if (sections.empty()) {
            at += alignment;
            if (!file.has_holes || image.read(path, at, 1).empty()) return;
            continue;
        }
        file.last_round_offset = at;
        std::uint64_t end = at + ROUND_HEAD_SIZE + sections.size();
        if (end % alignment != 0) end += MIN_GAP_AFTER_ROUND;
        file.next_offset = (end + alignment - 1) / alignment * alignment;
        add_round(file, std::exchange(at, file.next_offset), std::move(sections));
    }
}

void JournalView::add_round(File& file, std::uint64_t offset, std::vector<std::byte> sections) {
    ByteReader reader(file.rounds.emplace_back(std::move(sections)));
    while (reader.remaining() > 0 && !reader.failed()) {
        const PartitionKey log = read_journaled_key(reader);
        file.logs.insert(log);
        const std::uint64_t cut_id = reader.u64();
        (void)reader.u64();  // the previous sequence
        std::uint32_t previous_epoch = reader.u32();
        (void)reader.bytes(sizeof(std::uint64_t) + sizeof(std::uint32_t));  // the last record
        ByteSpan records = reader.bytes(reader.u32());
        while (std::optional<ParsedRecord> parsed = parse_seen_record(records)) {
            records = records.subspan(parsed->size_bytes);
            const std::tuple place(log, cut_id, parsed->last());
            const std::uint32_t before = std::exchange(previous_epoch, parsed->head.leader_epoch);
            file.entries.try_emplace(place, Entry{std::move(*parsed), before, offset});
        }
    }
}

const JournalView::Entry* JournalView::find(PartitionKey log, std::uint64_t cut_id,
                                            std::uint64_t sequence) const {
    for (const auto& [number, file] : files_) {
        const auto found = file.entries.lower_bound({log, cut_id, sequence});
        if (found == file.entries.end() || found->first > std::tuple(log, cut_id, UINT64_MAX) ||
            found->second.record.head.sequence > sequence)
            continue;
        const auto next = files_.find(number + 1);
        if (next == files_.end() || found->second.round_offset < next->second.previous_end)
            return &found->second;
    }
    return nullptr;
}

std::vector<PartitionKey> JournalView::logs() const {
    std::set<PartitionKey> logs;
    for (const auto& [number, file] : files_)
        logs.insert(file.logs.begin(), file.logs.end());
    return {logs.begin(), logs.end()};
}

std::set<PartitionKey> JournalView::logs_after_corrupt_heads(const Image& image) {
    refresh(image);
    std::set<PartitionKey> logs;
    for (const auto& [number, file] : files_) {
        const std::vector<std::byte> head =
            read_checked_file(image, paths_.at(number), JOURNAL_HEAD_SIZE);
        if (head.empty() || ByteReader(head).u64() != number)
            logs.insert(file.logs.begin(), file.logs.end());
    }
    return logs;
}

void JournalView::salvage(ByteSpan sectors, const OnRecord& on_record) {
    File file;
    for (std::size_t at = 0; at + ROUND_HEAD_SIZE < sectors.size(); at += file.alignment) {
        ByteReader reader(sectors.subspan(at + sizeof(file.salt)));
        const std::uint32_t size_bytes = reader.u32();
        const std::uint32_t checksum = reader.u32();
        const ByteSpan sections = reader.bytes(size_bytes);
        if (!sections.empty() && crc32c(sections) == checksum)
            add_round(file, at, {sections.begin(), sections.end()});
    }
    for (const auto& [place, entry] : file.entries)
        on_record(std::get<PartitionKey>(place), entry.record);
}

bool has_journal(const Image& image) {
    return image.stamp ? image.stamp(MANIFEST_PATH) != 0 : !image.read(MANIFEST_PATH, 0, 1).empty();
}

bool has_corrupt_manifest(const Image& image) {
    return has_journal(image) && read_checked_file(image, MANIFEST_PATH).empty();
}

Sequence manifested_through(const Image& image, PartitionKey log) {
    const std::vector<std::byte> manifest = read_checked_file(image, MANIFEST_PATH);
    ByteReader reader(manifest);
    (void)reader.bytes(2 * sizeof(std::uint64_t));  // the numbers of the files
    while (reader.remaining() > 0 && !reader.failed()) {
        const PartitionKey key = read_journaled_key(reader);
        const std::uint64_t cut_id = reader.u64();
        (void)reader.bytes(sizeof(std::uint64_t) + sizeof(std::uint32_t));  // stored
        const auto durable = reader.id<Sequence>();
        (void)reader.u32();
        if (key == log) return cut_id == read_cut_id(image, log) ? durable : Sequence(0);
    }
    return Sequence(0);
}

}  // namespace mortar::sim
