// The bytes and names of the journal's files and of the manifest. See docs/file-formats.md.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/id_codec.h"
#include "core/log/block_layout.h"
#include "core/log/checked_file.h"
#include "core/log/record_bytes.h"

namespace mortar {

inline constexpr const char* JOURNAL_DIRECTORY = "journal";
inline constexpr const char* MANIFEST_NAME = "manifest";
inline constexpr FileKind JOURNAL_FILE{"MMQJ"};
inline constexpr FileKind BLOCK_JOURNAL_FILE{"MMQJ", 2};
inline constexpr FileKind REUSED_JOURNAL_FILE{"MMQJ", 3};
inline constexpr FileKind MANIFEST_FILE{"MMQM"};
inline constexpr std::uint64_t FIRST_ROUND_OFFSET = SECTOR_BYTES;  // in the sector layout
inline constexpr std::size_t ROUND_HEAD_BYTES = 16;
inline constexpr std::size_t SECTION_HEAD_BYTES = 40;  // with a short key

std::string journal_file_name(std::uint64_t number);
std::optional<std::uint64_t> parse_journal_file_name(std::string_view name);

struct JournalHead {
    std::uint64_t number = 0;
    // Random, so that neither a message nor what a reused file held before can pass for a round.
    std::uint64_t salt = 0;
    // Where the rounds of the previous file end. Whatever follows there was never confirmed, or is repeated in this file.
    std::uint64_t previous_end = 0;
    bool has_blocks = false;
    // Only with blocks: the rounds overwrite those of a freed file, whose rest follows the END mark.
    bool is_reused = false;

    FileKind kind() const;
    Layout layout() const { return has_blocks ? Layout::blocks(salt) : Layout(); }
    std::uint64_t first_round_offset() const { return layout().unit_bytes(); }
};
// Padded up to the first round.
ByteVector encode_journal_head(const JournalHead& head);
Result<JournalHead> decode_journal_head(ByteSpan file, const std::string& path);

// Consecutive records of one log.
struct JournalSection {
    PartitionKey log;
    std::uint64_t cut_id = 0;
    LogEnd previous;
    LogEnd last;
    ByteSpan records;
    std::shared_ptr<const void> owner = nullptr;  // of the records
};
constexpr std::size_t section_head_bytes(PartitionKey log) {
    return SECTION_HEAD_BYTES - SHORT_KEY_BYTES + log_key_bytes(log);
}
// Returns the end of the head, where the records belong.
std::byte* encode_section_head(std::byte* at, const JournalSection& section,
                               std::size_t records_bytes);
// Fills in the first ROUND_HEAD_BYTES of a round whose sections are in place.
void seal_round(MutableByteSpan round, std::uint64_t salt, std::uint64_t file_offset);

struct JournalRound {
    ByteSpan bytes;
    std::vector<JournalSection> sections;
};
// Nothing unless a whole, valid round starts there.
std::optional<JournalRound> parse_round(ByteSpan file, std::uint64_t file_offset,
                                        std::uint64_t salt);

// Whether the file shows that no round was ever synced from this offset on. In the sector layout, one that turned to zeros may have.
bool is_clean_journal_end(ByteSpan file, std::uint64_t file_offset, const JournalHead& head);

// How far a log was synced. It holds only for the log's present cut_id, which every truncation changes.
struct LogProgress {
    std::uint64_t cut_id = 0;
    LogEnd stored;   // at least this much is in its segments, under durable names
    LogEnd durable;  // there or in the journal
    bool operator==(const LogProgress&) const = default;
};

struct Manifest {
    // The journal files that must exist. There may be later ones.
    std::uint64_t first_file = 1;
    std::uint64_t last_file = 1;
    std::vector<std::pair<PartitionKey, LogProgress>> logs;  // ascending
};
ByteVector encode_manifest(const Manifest& manifest);
Result<Manifest> decode_manifest(ByteSpan file, const std::string& path);

}  // namespace mortar
