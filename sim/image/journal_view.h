// JournalView reads the journal of one disk image for the checkers. It shares no parser with core.
// Format: docs/file-formats.md, "Journal".
#pragma once

#include <map>
#include <memory>
#include <set>
#include <tuple>
#include <vector>

#include "sim/image/image_reader.h"

namespace mortar::sim {

class JournalView {
  public:
    struct Entry {
        ParsedRecord record;
        std::uint32_t previous_epoch = 0;
        std::uint64_t round_offset = 0;
    };

    // Reads what is new, and forgets the files that a restart would not read.
    void refresh(const Image& image);
    // The files are read again, past any corrupt round.
    void on_corrupted();
    // Null unless a restart would find a record that covers the sequence.
    const Entry* find(PartitionKey log, std::uint64_t cut_id, std::uint64_t sequence) const;
    std::vector<PartitionKey> logs() const;
    // With records in a file whose head is corrupt, all of which a restart loses.
    std::set<PartitionKey> logs_after_corrupt_heads(const Image& image);

    using OnRecord = std::function<void(PartitionKey, const ParsedRecord&)>;
    // Visits the records of every intact round in these sectors, whatever the file's head says.
    static void salvage(std::span<const std::byte> sectors, const OnRecord& on_record);

  private:
    struct File {
        std::uint64_t stamp = 0;
        std::uint64_t salt = 0;
        std::uint64_t previous_end = 0;
        std::uint64_t last_round_offset = 0;
        std::uint64_t next_offset = 0;
        std::vector<std::vector<std::byte>> rounds;
        std::set<PartitionKey> logs;
        // By log, cut id and last sequence.
        std::map<std::tuple<PartitionKey, std::uint64_t, std::uint64_t>, Entry> entries;
        bool has_holes = false;
        std::uint64_t alignment = 512;  // of rounds
    };

    void list_files(const Image& image);
    void read_on(const Image& image, std::uint64_t number, File& file);
    static void add_round(File& file, std::uint64_t offset, std::vector<std::byte> sections);

    std::map<std::uint64_t, File> files_;  // by number
    std::map<std::uint64_t, std::string> paths_;
    std::uint64_t directory_stamp_ = 0;
    bool was_corrupted_ = false;
};

bool has_journal(const Image& image);
bool has_corrupt_manifest(const Image& image);
// The last record that the manifest says is durable; 0 if its entry is from before the log's last truncation.
Sequence manifested_through(const Image& image, PartitionKey log);

}  // namespace mortar::sim
