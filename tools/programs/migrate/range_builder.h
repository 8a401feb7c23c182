// RangeBuilder turns some records of one partition into the ranges that IMPORT takes: compressed batches, and the gaps around them.
// Errors: LIMIT_REACHED for a record that is too large.
#pragma once

#include "core/batch/kafka_batch.h"
#include "core/wire/import_ops.h"

namespace mortar::migrate {

class RangeBuilder {
  public:
    RangeBuilder(PartitionKey key, std::uint64_t start) : key_(key), start_(start), end_(start) {}
    RangeBuilder(const RangeBuilder&) = delete;
    RangeBuilder& operator=(const RangeBuilder&) = delete;

    std::uint64_t end() const { return end_; }
    // Offsets must ascend. False, and no change, if it is full.
    bool add(std::uint64_t offset, const kafka::Message& message);
    void skip_to(std::uint64_t offset) { end_ = std::max(end_, offset); }
    Result<std::vector<wire::MirrorRange>> finish(kafka::CodecPool& codecs,
                                                  kafka::Compression codec);

  private:
    PartitionKey key_;
    std::uint64_t start_;
    std::uint64_t end_;
    ByteVector batches_;  // uncompressed, as a Fetch would return them
    kafka::BatchWriter writer_{batches_, 0};
};

}  // namespace mortar::migrate
