#include "core/import/range_validation.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/batch/kafka_cursor.h"
#include "core/log/record.h"

namespace mortar {
namespace {

constexpr std::size_t IMPORT_CODEC_BYTES_MAX = 16U << 20;

Error invalid_range(const std::string& why) {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "IMPORT range: " + why);
}

Result<kafka::BatchView> open_imported_batch(const wire::MirrorRange& range) {
    const ByteSpan bytes = range.batch;
    if (bytes.size() > wire::IMPORTED_BATCH_BYTES_MAX)
        return invalid_range("a batch has at most 15.75 MiB");
    kafka::BatchView batch = MORTAR_TRY(kafka::view_batch(bytes));
    if (load_be<std::uint32_t>(bytes.data()) != crc32c(bytes.subspan(sizeof(std::uint32_t))))
        return invalid_range("the batch's checksum is wrong");
    if (batch.producer_id != -1 || batch.other_attributes != 0)
        return invalid_range("the batch belongs to a producer or a transaction");
    if (range.span > BATCH_SPAN_MAX || batch.last_offset_delta != range.span - 1)
        return invalid_range("the batch does not have the range's span");
    if (kafka::Decompressor::memory_for(batch.compression, batch.messages) > IMPORT_CODEC_BYTES_MAX)
        return invalid_range("decompressing the batch takes more than 16 MiB");
    return batch;
}

Result<void> check_imported_records(Yielder& yielder, kafka::CodecPool& codecs,
                                    const kafka::BatchView& batch) {
    kafka::BatchCursor cursor(batch, &codecs);
    std::uint64_t end = 0;
    std::int64_t highest_timestamp = -1;
    while (MORTAR_TRY(cursor.next(yielder))) {
        MORTAR_TRY(cursor.check(yielder));
        if (cursor.index() == 0 ? cursor.offset_delta() != 0 : cursor.offset_delta() < end)
            return invalid_range("the batch's offset deltas do not ascend from 0");
        end = std::uint64_t{cursor.offset_delta()} + 1;
        highest_timestamp = std::max(highest_timestamp, cursor.timestamp_unix_ms());
    }
    if (end != std::uint64_t{batch.last_offset_delta} + 1)
        return invalid_range("the batch has no record at its last offset");
    if (highest_timestamp != batch.max_timestamp)
        return invalid_range("the batch's maximum timestamp is not that of its records");
    if (!cursor.has_portable_messages() || !cursor.has_portable_compression())
        return invalid_range("some Kafka clients could not decode the batch");
    return {};
}

}  // namespace

Result<std::uint64_t> validate_range(Yielder& yielder, kafka::CodecPool& codecs,
                                     const wire::MirrorRange& range) {
    if (range.span == 0 || range.span > GAP_LAST_MAX.value ||
        range.offset > GAP_LAST_MAX.value - range.span)
        return invalid_range("it is empty, or ends beyond offset 2^62");
    if (range.batch.empty()) return std::uint64_t{0};
    const kafka::BatchView batch = MORTAR_TRY(open_imported_batch(range));
    const Result<void> checked = check_imported_records(yielder, codecs, batch);
    if (checked.is(ErrorCode::LIMIT_REACHED)) return invalid_range(checked.error().detail);
    MORTAR_TRY(checked);
    return static_cast<std::uint64_t>(std::max<std::int64_t>(batch.max_timestamp, 0));
}

}  // namespace mortar
