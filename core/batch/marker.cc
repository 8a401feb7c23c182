#include "core/batch/marker.h"

#include <array>

#include "core/batch/kafka_batch.h"

namespace mortar {
namespace {

// The key is a u16 version and a u16 type. The value is a u16 version and a u32 coordinator epoch. Both versions are 0.
constexpr std::size_t MARKER_KEY_BYTES = 4;
constexpr std::size_t MARKER_VALUE_BYTES = 6;
constexpr std::uint32_t COMMIT_MARKER_KEY = 1;
// The message's length, its attributes, two deltas and the key's length take one byte each.
constexpr std::size_t MARKER_KEY_AT = kafka::STORED_HEAD_BYTES + 5;

}  // namespace

ByteVector encode_marker(const Marker& marker, LeaderEpoch leader_epoch, std::uint64_t unix_ms) {
    std::array<std::byte, MARKER_KEY_BYTES> key{};
    std::array<std::byte, MARKER_VALUE_BYTES> value{};
    if (marker.is_commit) store_be(key.data(), COMMIT_MARKER_KEY);
    store_be(&value[sizeof(std::uint16_t)], static_cast<std::uint32_t>(leader_epoch.value));

    ByteVector batch;
    kafka::BatchWriter writer(batch, 0);
    writer.add({static_cast<std::int64_t>(unix_ms), ByteSpan(key), ByteSpan(value)}, SIZE_MAX);
    writer.finish();
    batch.erase(batch.begin(), batch.begin() + kafka::BATCH_PREFIX_BYTES);
    kafka::BatchHead head = kafka::head_of(batch);
    head.other_attributes = kafka::BatchHead::TRANSACTIONAL | kafka::BatchHead::CONTROL;
    head.producer_id = static_cast<std::int64_t>(marker.producer_id.value);
    head.producer_epoch = static_cast<std::int16_t>(marker.generation);
    kafka::seal_batch(batch, head);
    return batch;
}

std::optional<Marker> marker_of(const Record& record) {
    if (!is_marker(record) || record.value.size() < MARKER_KEY_AT + MARKER_KEY_BYTES)
        return std::nullopt;
    return Marker{record.producer_id,
                  static_cast<std::uint16_t>(kafka::head_of(record.value).producer_epoch),
                  load_be<std::uint32_t>(&record.value[MARKER_KEY_AT]) == COMMIT_MARKER_KEY};
}

bool is_transactional(const Record& record) {
    return record.kind == RecordKind::KAFKA_BATCH && record.producer_id != ProducerId(0) &&
           kafka::head_of(record.value).is_transactional();
}

bool is_marker(const Record& record) {
    return is_transactional(record) && kafka::head_of(record.value).is_control();
}

bool are_all_markers(ByteSpan records) {
    do {
        const Result<Record> record = parse_unverified_record(records);
        if (!record.ok() || !is_marker(*record)) return false;
        records = records.subspan(record_bytes(*record));
    } while (!records.empty());
    return true;
}

}  // namespace mortar
