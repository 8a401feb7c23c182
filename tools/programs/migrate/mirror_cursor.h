// MirrorCursor reads the records of one partition of a mirror in order.
// Errors: those of Target; OUT_OF_RANGE if they are trimmed meanwhile.
#pragma once

#include "core/batch/kafka_cursor.h"
#include "tools/programs/migrate/target.h"

namespace mortar::migrate {

class MirrorCursor {
  public:
    // It stands before the first record from `start` on.
    MirrorCursor(Target& target, PartitionKey key, std::uint64_t start, std::uint64_t end);

    Result<void> next();
    bool is_at_end() const { return offset_ >= end_; }
    std::uint64_t offset() const { return offset_; }
    // Valid until the next call.
    const kafka::Message& message() const { return message_; }

  private:
    // False at the end.
    Result<bool> open_next_range();
    void read_ahead(std::uint64_t offset);

    Target& target_;
    PartitionKey key_;
    std::uint64_t start_;
    std::uint64_t end_;
    std::future<Result<ByteVector>> ahead_;
    std::vector<wire::MirrorRange> ranges_;
    std::size_t opened_count_ = 0;
    kafka::CodecPool codecs_;
    std::unique_ptr<kafka::BatchCursor> batch_;
    std::uint64_t offset_ = 0;
    kafka::Message message_;
};

// The offset of the last record from `start` to `end`, or `start` if there is none.
Result<std::uint64_t> last_record_offset(Target& target, PartitionKey key, std::uint64_t start,
                                         std::uint64_t end);

}  // namespace mortar::migrate
