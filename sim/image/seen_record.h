// The checkers' own parser of stored records. It expands a batch into its messages, and shares no code with core/log or core/batch.
// Format: docs/file-formats.md.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "core/base/bytes.h"

namespace mortar::sim {

// Whose dead letter a record is: contract 7, MMDL, the last hop.
struct SeenDeath {
    std::uint32_t topic_id = 0;
    std::uint16_t partition = 0;
    std::uint64_t sequence = 0;
    std::uint16_t group_id = 0;
    auto operator<=>(const SeenDeath&) const = default;
};

// The record that holds a message. Zeros if that is a plain record.
struct SeenSpan {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::uint32_t kafka_checksum = 0;
    std::uint32_t kafka_bytes = 0;  // on the wire
    bool is_zstd = false;
    bool operator==(const SeenSpan&) const = default;
};

enum class SeenMarker : std::uint8_t { NONE, ABORT, COMMIT };

// What parse_chunk needs of a companion's record. The copies of a SeenRecord share it.
struct ChunkBytes {
    ByteVector key;
    ByteVector index;
    ByteVector values;
    bool operator==(const ChunkBytes&) const = default;
};
struct SharedChunk {
    std::shared_ptr<const ChunkBytes> bytes = nullptr;
    bool operator==(const SharedChunk& other) const {
        return bytes == other.bytes || (bytes && other.bytes && *bytes == *other.bytes);
    }
};

// One message.
struct SeenRecord {
    std::uint64_t sequence = 0;
    std::uint64_t producer_id = 0;
    std::uint64_t producer_seq = 0;
    std::uint32_t leader_epoch = 0;
    std::uint64_t digest = 0;
    bool is_published = true;  // by a PUB; else it is from Kafka, or the broker wrote it
    std::optional<SeenDeath> death = {};
    std::uint64_t timestamp_unix_ms = 0;
    std::uint64_t first_timestamp_unix_ms = 0;  // that a dead letter, replay or import inherits
    std::uint64_t headers_digest = 0;           // 0: no headers
    std::optional<std::uint64_t> original_digest = {};  // of a replay without its envelope
    bool is_from_kafka = false;
    bool is_gap = false;  // it is no message, but the last of some sequences without one
    SeenSpan span = {};
    bool is_transactional = false;
    SeenMarker marker = SeenMarker::NONE;  // a marker is a gap with a producer
    bool is_tombstone = false;
    bool is_for_one_group = false;     // a replay
    std::uint64_t covered_before = 0;  // the other sequences of a gap
    std::uint64_t key_digest = 0;      // 0: no key
    std::int64_t event_unix_ms = 0;    // the timestamp in a Kafka batch
    SharedChunk chunk = {};
    // Of a dead letter whose last header is mortarmq-kafka-fields: as headers_digest, of the headers before that one.
    std::optional<std::uint64_t> inherited_headers_digest = {};
    bool operator==(const SeenRecord&) const = default;

    bool is_plain() const { return span.first == 0; }
    bool ends_record() const { return sequence >= span.last; }
    std::uint64_t first() const { return sequence - covered_before; }
};

// The message or gap at a sequence; null if the log has neither.
const SeenRecord* find_covering(const std::map<std::uint64_t, SeenRecord>& log,
                                std::uint64_t sequence);

std::uint64_t payload_digest(const std::byte* key, std::size_t key_bytes, const std::byte* value,
                             std::size_t value_bytes);

struct ParsedRecord {
    SeenRecord head;                        // of a plain record, also its message
    std::vector<SeenRecord> expanded = {};  // of any other
    ByteSpan value = {};
    std::size_t size_bytes = 0;

    // With its gaps, they cover the record's sequences in order.
    std::span<const SeenRecord> messages() const {
        return expanded.empty() ? std::span(&head, 1) : std::span(expanded);
    }
    std::uint64_t last() const { return messages().back().sequence; }
};
// Nothing unless the bytes begin with an intact record. A batch that does not decode has no messages.
std::optional<ParsedRecord> parse_seen_record(ByteSpan bytes);

struct RecordParts {
    std::uint8_t kind = 0;
    std::uint64_t span = 1;
    ByteSpan key = {};
    ByteSpan value = {};
    ByteSpan extensions = {};

    bool has_span() const;
};
// head: the record's sequence, producer, timestamp and leader epoch.
ParsedRecord parse_record_parts(SeenRecord head, const RecordParts& parts);

struct ByteRange {
    std::size_t begin = 0;
    std::size_t end = 0;
};
// Searches every offset for the header of a record with a span. The record may be corrupt, or end after the bytes.
std::vector<ByteRange> find_spanning_records(ByteSpan bytes);

}  // namespace mortar::sim
