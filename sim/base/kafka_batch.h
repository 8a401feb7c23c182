// kafka_batch: Kafka's record batch (magic 2), as simulated clients write it and as the checkers read it.
// Shape:  the records of a compressed batch are not decoded; only their count is known.
#pragma once

#include "sim/base/kafka_coder.h"

namespace mortar::sim::kafka_wire {

struct Record {
    NullableString key = {};
    NullableString value = {};
    std::int64_t timestamp_unix_ms = 0;
    std::vector<std::pair<std::string, NullableString>> headers = {};
    std::int64_t offset = 0;       // in a Produce request, its index in the batch
    bool has_append_time = false;  // the broker has replaced the producer's timestamp

    bool operator==(const Record&) const = default;
    // Of key and value, as SeenRecord has it: null counts as empty.
    std::uint64_t digest() const;
    // Of everything but the offset.
    std::uint64_t whole_digest() const;
    // As SeenRecord has it; nothing if native headers cannot express them.
    std::optional<std::uint64_t> headers_digest() const;
};

struct Batch {
    std::int64_t producer_id = -1;  // -1: not idempotent
    std::int16_t producer_epoch = -1;
    std::int32_t base_sequence = -1;
    std::vector<Record> records = {};
    std::size_t compressed_count = 0;  // of the records that are not decoded
    std::int32_t leader_epoch = -1;    // of a fetched batch

    std::size_t count() const { return records.size() + compressed_count; }
    // What the log holds as producer_id and producer_seq of the record with this index.
    ProducerId stored_id() const;
    ProducerSeq stored_seq(std::size_t index) const;
};

inline constexpr int PRODUCER_EPOCH_SHIFT = 48;  // in a stored producer_seq

// The batch has at least one record.
ByteVector encode_batch(const Batch& batch);
// Ignores a last batch that is cut off, as Fetch allows. Nothing if one is malformed or has a wrong checksum.
std::optional<std::vector<Batch>> decode_batches(ByteSpan bytes);

}  // namespace mortar::sim::kafka_wire
