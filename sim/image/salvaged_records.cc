#include "sim/image/salvaged_records.h"

#include <algorithm>
#include <utility>

#include "core/replica/replicated_log.h"
#include "sim/image/journal_view.h"
#include "sim/image/metadata_reader.h"

namespace mortar::sim {

std::size_t SalvagedRecords::add_bytes(const std::string& path, ByteSpan bytes) {
    if (path.starts_with("journal/")) {
        JournalView::salvage(bytes, std::bind_front(&SalvagedRecords::add_record, this));
    } else if (path.starts_with("metadata/")) {
        last_mutation_ = std::max(last_mutation_, last_intact_mutation(bytes));
    } else if (const auto log = log_of_folder(path.substr(0, path.rfind('/')));
               log && path.ends_with(".seg")) {
        return add_segment(*log, bytes);
    }
    return 0;
}

void SalvagedRecords::add_file(const Image& image, const std::string& path) {
    Progress& file = files_[path];
    const std::uint64_t stamp = image.stamp ? image.stamp(path) : 0;
    if (std::exchange(file.stamp, stamp) == stamp && stamp != 0) return;
    file.end_offset = add_bytes(path, image.read(path, 0, UINT32_MAX));
}

void SalvagedRecords::add_log(const Image& image, PartitionKey log) {
    if (log == METADATA_LOG) return add_directory(image, "metadata");
    add_directory(image, partition_folder(log.topic_id.value, log.partition.value));
    add_directory(image, "journal");
}

void SalvagedRecords::add_appended(const Image& image, PartitionKey log, Sequence sequence) {
    constexpr std::uint64_t LOOK_BYTES = 32u << 10;
    if (image.journal != nullptr) {
        if (const auto* entry = image.journal->find(log, read_cut_id(image, log), sequence.value))
            return add_record(log, entry->record);
    }
    const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
    std::string segment;
    for (const std::string& name : image.names(directory)) {
        if (base_of_segment(name).value_or(UINT64_MAX) <= sequence.value)
            segment = std::max(segment, name);
    }
    if (segment.empty()) return;
    const std::string path = directory + "/" + segment;
    std::uint64_t& offset = files_[path].end_offset;
    offset += add_bytes(path, image.read(path, offset, LOOK_BYTES));
}

bool SalvagedRecords::contains(PartitionKey log, Sequence sequence, const Accept& accept) const {
    const auto found = records_.find(log);
    if (found == records_.end()) return false;
    const auto [first, end] = found->second.equal_range(sequence.value);
    return std::any_of(first, end, [&](const auto& entry) { return accept(entry.second); });
}

void SalvagedRecords::exclude_misdirected(const std::string& path, ByteSpan corrupted) {
    SalvagedRecords found;
    found.add_bytes(path, corrupted);
    for (const auto& [log, records] : found.records_) {
        for (const auto& [sequence, record] : records) {
            if (!contains(log, Sequence(sequence),
                          [&](const SeenRecord& known) { return known == record; }))
                misdirected_[log].push_back(record);
        }
    }
}

void SalvagedRecords::fill_holes(PartitionKey key, Sequence last,
                                 std::map<std::uint64_t, SeenRecord>& log) const {
    const auto found = records_.find(key);
    if (found == records_.end()) return;
    std::map<std::uint64_t, SeenRecord> fillers;
    for (const auto& [sequence, record] : found->second) {
        if (sequence > last.value || find_covering(log, sequence) != nullptr) continue;
        const auto [filler, is_first] = fillers.try_emplace(sequence, record);
        if (!is_first && record.leader_epoch > filler->second.leader_epoch) filler->second = record;
    }
    log.merge(fillers);
}

void SalvagedRecords::add_record(PartitionKey log, const ParsedRecord& parsed) {
    for (const SeenRecord& record : parsed.messages()) {
        if (contains(log, Sequence(record.sequence),
                     [&](const SeenRecord& known) { return known == record; }) ||
            std::ranges::contains(misdirected_[log], record))
            continue;
        records_[log].emplace(record.sequence, record);
        if (log.topic_id == LEDGER_TOPIC)
            ledger_.push_back({record.leader_epoch, {parsed.value.begin(), parsed.value.end()}});
    }
}

std::size_t SalvagedRecords::add_segment(PartitionKey log, ByteSpan bytes) {
    constexpr std::size_t WORD_BYTES = sizeof(std::uint64_t);
    constexpr std::size_t LEADING_ZEROS_MAX = 3;  // of a record's length
    const auto is_zero_word = [bytes](std::size_t at) {
        return at + WORD_BYTES <= bytes.size() && load_be<std::uint64_t>(&bytes[at]) == 0;
    };
    std::size_t end = 0;
    for (std::size_t at = 0; at < bytes.size();) {
        if (is_zero_word(at)) {
            while (is_zero_word(at))
                at += WORD_BYTES;
            at -= LEADING_ZEROS_MAX;
        } else if (const std::optional<ParsedRecord> parsed =
                       parse_seen_record(bytes.subspan(at))) {
            add_record(log, *parsed);
            end = at += parsed->size_bytes;
        } else {
            ++at;
        }
    }
    return end;
}

void SalvagedRecords::add_directory(const Image& image, const std::string& directory) {
    const std::string prefix = directory + "/";
    for (const std::string& name : image.names(directory))
        add_file(image, prefix + name);
}

}  // namespace mortar::sim
