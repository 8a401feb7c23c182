// image_reader: a second, independent reader of segments, checkpoints and replica/state for the checkers. It shares no code with core/log.
// Shape:  an Image is any view of a disk (durable, buffered) as names and bytes. A SeenRecord is one message of an intact record in
//         it. Digest: one number over key and value; payloads of the simulator are unique, so it stands for the bytes.
//         Recovery may copy the last records of a segment to a new one; a segment counts up to its successor's first sequence.
// Source: contract 7 (MMQS, record), design 6 (checker 1).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/ids.h"
#include "sim/image/seen_record.h"

namespace mortar::sim {

class JournalView;

// What retention has removed from each log, by sequence.
using TrimmedRecords = std::map<PartitionKey, std::map<std::uint64_t, SeenRecord>>;

struct Image {
    std::function<std::vector<std::string>(const std::string& folder)> names;
    // At most count bytes from offset on; fewer at the end of the file; none when it is absent.
    std::function<std::vector<std::byte>(const std::string& path, std::uint64_t offset,
                                         std::uint64_t count)>
        read;
    // Saves reading again what was read: the same number as long as the names in a folder, or the bytes of a file, are the same.
    // An image without it is read anew each time.
    std::function<std::uint64_t(const std::string& path)> stamp = {};
    // Shared by all readers of the image. Without it each LogFollower reads the journal by itself.
    std::shared_ptr<JournalView> journal = nullptr;
    // Shown in the place of the records before a log's start.
    const TrimmedRecords* trimmed = nullptr;
};

struct SeenEnd {
    std::uint64_t sequence = 0;
    std::uint64_t leader_epoch = 0;
    bool operator==(const SeenEnd&) const = default;
};
// The record before a log's first one; zeros without a valid file.
SeenEnd read_start_file(const Image& image, const std::string& path);

// A log is what retention has removed from it, its segments, and the journal's records that continue them.
// Follows the log of one partition in one image as it grows. After anything but growth (a crash, a cut) it must forget:
// all, from a segment on, or what has changed.
class LogFollower {
  public:
    // Called for each plain record that advance finds. The value is borrowed.
    using OnValue = std::function<void(const SeenRecord&, std::span<const std::byte> value)>;
    explicit LogFollower(std::string folder, OnValue on_value = {})
        : folder_(std::move(folder)), on_value_(std::move(on_value)) {}
    // Reads what is new in the image; returns the records found since.
    std::vector<SeenRecord> advance(const Image& image);
    const std::map<std::uint64_t, SeenRecord>& records() const { return records_; }
    // The first record that was taken from the journal although the last segment goes on, unreadably, where it would be.
    std::optional<std::uint64_t> masked_by_journal(const Image& image) const;
    void forget();
    void forget_from(std::uint64_t base_sequence);
    // Keeps the first segments, as long as the image has them as they were read last. Returns the sequence from which on it has
    // forgotten; NOTHING_CHANGED when it keeps all, and there is no new one.
    std::uint64_t forget_changed(const Image& image);
    static constexpr std::uint64_t NOTHING_CHANGED = UINT64_MAX;

  private:
    struct Segment {
        std::uint64_t base_sequence = 0;
        std::uint64_t offset = 0;  // up to which it was read; 0 = not yet
        std::uint64_t stamp = 0;   // of the file when it was read last, 0 = none
        std::uint64_t salt = 0;    // of its marks
        bool is_listed = false;
        bool has_blocks = false;
    };
    enum class WindowEnd : std::uint8_t { SEGMENT_ENDS, RECORD_CONTINUES, NO_RECORD };

    void list_segments(const Image& image);
    std::uint64_t forget_changed_segments(const Image& image);
    void add_trimmed(const Image& image, std::vector<SeenRecord>& found);
    void add_journaled(const Image& image, std::vector<SeenRecord>& found);
    void add_new(const SeenRecord& record, std::span<const std::byte> value,
                 std::vector<SeenRecord>& found);
    void add_stored(const ParsedRecord& parsed, std::vector<SeenRecord>& found);
    // The window begins at segment.offset, which moves past the records in it.
    WindowEnd read_window(std::span<const std::byte> window, Segment& segment,
                          std::uint64_t end_sequence, std::vector<SeenRecord>& found);
    void advance_segment(const Image& image, const std::string& path, Segment& segment,
                         std::uint64_t end_sequence, std::vector<SeenRecord>& found);

    std::string folder_;
    OnValue on_value_;
    std::uint64_t folder_stamp_ = 0;           // of the names that are listed, 0 = none
    std::map<std::string, Segment> segments_;  // by path
    std::map<std::uint64_t, SeenRecord> records_;
    SeenEnd start_;
    bool has_new_start_ = false;
    std::uint64_t journaled_from_ = UINT64_MAX;  // the records from here on are only in the journal
    std::shared_ptr<JournalView> own_journal_;
};

// replica/state (contract 7, MMRS); nothing of a blank broker.
struct SeenState {
    LeaderEpoch promised_epoch;
    LeaderEpoch installed_epoch;
};
std::optional<SeenState> read_state(const Image& image);
// The last record that a log's checkpoint (MMQC; of the metadata MMMD) and its producer windows (MMPW) cover; 0 without the file.
Sequence checkpointed_through(const Image& image, PartitionKey key);
Sequence windows_through(const Image& image, PartitionKey key);
// 0 before the first truncation in storage format 2.
std::uint64_t read_cut_id(const Image& image, PartitionKey key);
// The body of a file that begins with magic, checksum and version; empty if it is absent or corrupt.
std::vector<std::byte> read_checked_file(const Image& image, const std::string& path,
                                         std::uint64_t size_bytes = UINT32_MAX);
std::vector<std::byte> checked_body(const std::vector<std::byte>& bytes);

// What a segment's file is named by; nothing of any other file.
std::optional<std::uint64_t> base_of_segment(const std::string& path);

// topics/<topic_id>/<partition>
std::string partition_folder(std::uint32_t topic_id, std::uint16_t partition);
// Its inverse.
std::optional<PartitionKey> log_of_folder(std::string_view folder);

}  // namespace mortar::sim
