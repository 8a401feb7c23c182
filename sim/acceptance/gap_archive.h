// Crafts backup archives with gaps, which no feature of the broker writes.
#pragma once

#include <map>
#include <string>

#include "core/env/fiber.h"
#include "core/log/record.h"

namespace mortar::sim {

class CraftedLog {
  public:
    static std::string value_of(Sequence sequence) { return "m" + std::to_string(sequence.value); }

    void add(RecordKind kind, ByteSpan value, std::uint64_t span = 1);
    void add_gap(std::uint64_t span) { add(RecordKind::GAP, {}, span); }
    void add_message();
    void add_native_batch(std::uint32_t count);
    // Only its first `count` sequences have messages.
    void add_kafka_batch(std::uint32_t count, std::uint32_t span);

    ByteSpan bytes() const { return bytes_; }
    Sequence last() const { return last_; }
    const std::vector<Sequence>& messages() const { return messages_; }

  private:
    // index: within the next record. Returns the value.
    std::string note_message(std::uint32_t index);

    ByteVector bytes_;
    Sequence last_;
    std::vector<Sequence> messages_;
};

// Replaces each log of these topics. They must have records, and none that was trimmed.
Result<ByteVector> replace_logs(Fiber& fiber, ByteSpan archive,
                                const std::map<TopicId, CraftedLog>& logs);

}  // namespace mortar::sim
