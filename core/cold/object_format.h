// An object holds consecutive records of one partition: a header, blocks, a copy of its ObjectEntry and a footer
// (docs/file-formats.md). A block has whole, unchanged records, followed by the aborted transactions that overlap them.
// Errors:   OBJECT_CORRUPT, which names the object if its name is known; UNSUPPORTED_FORMAT.
// Suspends: nothing.
#pragma once

#include <map>
#include <memory>
#include <span>

#include "core/cold/object_entry.h"
#include "core/partition/abort_list.h"

namespace mortar {

// An object or a block ends with the record that takes it to its size.
struct ObjectLimits {
    std::uint64_t object_bytes = 32U << 20;
    std::uint64_t block_bytes = 1U << 20;
};

struct BuiltObject {
    ObjectEntry entry;
    std::shared_ptr<const ByteVector> bytes;
};

class ObjectBuilder {
  public:
    // buffer: empty, perhaps with reserved room (large_buffer).
    ObjectBuilder(PartitionKey source, std::string_view topic_name, const ObjectLimits& limits,
                  ByteVector buffer = {});

    // Adds records until the object is full, and returns how many. They continue the earlier ones, and are stable. `aborted` must
    // be complete for them, so take it from the partition after the read, and check knows_outcome first.
    std::size_t add(std::span<const Record> records, const AbortList& aborted);
    bool is_empty() const { return entry_.blocks.empty(); }
    bool is_full() const { return is_full_; }
    std::size_t size_bytes() const { return bytes_.size(); }
    // These three need a record.
    Sequence first() const { return entry_.first(); }
    Sequence last() const { return entry_.last(); }
    // previous: the last entry of the index log. It may be null if that has expired.
    BuiltObject finish(std::string name, const ObjectEntry* previous) &&;

  private:
    void add_record(const Record& record);
    void close_block();

    ObjectLimits limits_;
    ByteVector bytes_;
    ObjectEntry entry_;
    std::map<Sequence, AbortedTransaction> aborted_;  // of the open block, by marker
    bool has_open_block_ = false;
    bool is_full_ = false;
};

// A block whose checksum and structure have been verified.
class ColdBlock {
  public:
    static Result<ColdBlock> decode(const ObjectEntry& entry, std::size_t block, ByteVector bytes);

    std::size_t record_count() const { return offsets_.size(); }
    // It borrows from the block.
    Record record(std::size_t index) const;
    // The encoded records from `first` to before `end`.
    ByteSpan bytes_of(std::size_t first, std::size_t end) const;
    // What keeps those bytes valid after the block.
    const std::shared_ptr<const ByteVector>& owner() const { return bytes_; }
    // Of the record that covers a sequence of the block.
    std::size_t index_of(Sequence sequence) const;
    // Complete for the block's records.
    const AbortList& aborted() const { return aborted_; }
    // The records from the one that covers the sequence on, until they have that size.
    ColdBlock part_from(Sequence sequence, std::size_t bytes) const;
    bool covers(Sequence sequence) const { return first_ <= sequence && sequence <= last_; }
    std::size_t memory_bytes() const { return memory_bytes_; }
    // Of the whole block.
    static std::size_t memory_bytes(const BlockEntry& block);

  private:
    ColdBlock() = default;
    bool read_records(const BlockEntry& block);
    bool read_aborted();

    std::shared_ptr<const ByteVector> bytes_;
    std::size_t record_bytes_ = 0;
    std::size_t memory_bytes_ = 0;
    Sequence first_;
    Sequence last_;
    std::vector<std::uint32_t> offsets_;
    AbortList aborted_;
};

// What an object says about itself. The source is that of the cluster that wrote it.
struct ObjectDescription {
    PartitionKey source;
    std::string topic_name;
    ObjectEntry entry;
};
// Of a whole object. It verifies all of it, so it takes a few milliseconds.
Result<ObjectDescription> describe_object(ByteSpan bytes);

}  // namespace mortar
