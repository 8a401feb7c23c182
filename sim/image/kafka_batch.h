// kafka_batch: Kafka's record batch (magic 2), as simulated clients write it and as the checkers read it.
#pragma once

#include <string>
#include <vector>

#include "sim/image/kafka_codecs.h"

namespace mortar::sim::kafka_wire {

using NullableString = std::optional<std::string>;

struct Record {
    NullableString key = {};
    NullableString value = {};
    std::int64_t timestamp_unix_ms = 0;
    std::vector<std::pair<std::string, NullableString>> headers = {};
    std::int64_t offset = 0;       // in a Produce request, its index in the batch
    bool has_append_time = false;  // the broker has replaced the producer's timestamp

    bool operator==(const Record&) const = default;
    // Of key and value, as SeenRecord has it: null counts as empty, and a long key is shortened.
    std::uint64_t digest() const;
    // Of everything but the offset.
    std::uint64_t whole_digest() const;
    // As SeenRecord has it: without the headers that a native message cannot have.
    std::uint64_t native_headers_digest() const;
    // The same; nothing unless all are plain text.
    std::optional<std::uint64_t> headers_digest() const;
};

// Mistakes of real producers, which a broker corrects.
enum class Flaw : std::uint8_t { NONE, NO_LATEST_TIME, NO_OFFSETS };

enum class Marker : std::uint8_t { NONE, ABORT, COMMIT };

struct Batch {
    std::int64_t producer_id = -1;  // -1: not idempotent
    std::int16_t producer_epoch = -1;
    std::int32_t base_sequence = -1;
    std::vector<Record> records = {};
    Codec codec = Codec::NONE;
    Flaw flaw = Flaw::NONE;  // for encode_batch
    bool is_transactional = false;
    bool keeps_offsets = false;  // for encode_batch: the records may skip offsets

    // These are only of a decoded batch.
    std::int32_t leader_epoch = -1;
    std::int64_t base_offset = 0;
    std::int64_t end_offset = 0;  // by its header, even if it lacks records
    std::uint32_t checksum = 0;   // stands for all that a broker stores of it
    std::size_t size_bytes = 0;   // on the wire
    bool is_control = false;

    std::size_t count() const { return records.size(); }
    // NONE also for a control batch without a producer, which stands for a gap.
    Marker marker() const;
    // What the log holds as producer_id and producer_seq of the record with this index.
    ProducerId stored_id() const;
    ProducerSeq stored_seq(std::size_t index) const;
};

inline constexpr int PRODUCER_EPOCH_SHIFT = 48;  // in a stored producer_seq

// The batch has at least one record.
ByteVector encode_batch(const Batch& batch);
// From its checksum on, as a log stores it.
std::optional<Batch> decode_stored_batch(ByteSpan bytes, std::uint64_t base_offset);
// Ignores a last batch that is cut off, as Fetch allows. Nothing if one is malformed or has a wrong checksum.
std::optional<std::vector<Batch>> decode_batches(ByteSpan bytes);

}  // namespace mortar::sim::kafka_wire
