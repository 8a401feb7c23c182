// SalvagedRecords: the records that a broker has synced to a disk with corrupt files.
// The ordinary readers stop at a corruption, but the broker was right to confirm what it hit and what was synced after it. This
// class searches files for intact records at every offset, and remembers them when a corruption or its repair removes them.
#pragma once

#include "core/base/bytes.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {

class SalvagedRecords {
  public:
    using Accept = std::function<bool(const SeenRecord&)>;
    struct LedgerRecord {
        std::uint32_t leader_epoch = 0;
        ByteVector value;
    };

    // The bytes begin at a sector of that file. Returns where the last record ends, if it is a segment.
    std::size_t add_bytes(const std::string& path, ByteSpan bytes);
    void add_file(const Image& image, const std::string& path);
    // Reads every file that can hold records of the log.
    void add_log(const Image& image, PartitionKey log);
    // Cheaper, but looks only where this record would be if it was appended since the last look.
    void add_appended(const Image& image, PartitionKey log, Sequence sequence);
    // Right after a corruption of a segment whose intact bytes were added. Any other record in it is misdirected, and never counts.
    void exclude_misdirected(const std::string& path, ByteSpan corrupted);

    bool contains(PartitionKey log, Sequence sequence, const Accept& accept) const;
    // Adds what the log lacks up to `last`. Of two records with one sequence, that of the later leader counts.
    void fill_holes(PartitionKey key, Sequence last,
                    std::map<std::uint64_t, SeenRecord>& log) const;
    MutationId last_mutation() const { return last_mutation_; }
    const std::vector<LedgerRecord>& ledger() const { return ledger_; }

  private:
    struct Progress {
        std::uint64_t stamp = 0;       // when the whole file was read
        std::uint64_t end_offset = 0;  // of the last record
    };

    void add_record(PartitionKey log, const ParsedRecord& parsed);
    std::size_t add_segment(PartitionKey log, ByteSpan bytes);
    void add_directory(const Image& image, const std::string& directory);

    // After a truncation, a sequence can have a second record.
    std::map<PartitionKey, std::multimap<std::uint64_t, SeenRecord>> records_;
    std::map<PartitionKey, std::vector<SeenRecord>> misdirected_;
    std::vector<LedgerRecord> ledger_;
    MutationId last_mutation_;
    std::map<std::string, Progress> files_;
};

}  // namespace mortar::sim
