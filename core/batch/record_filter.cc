#include "core/batch/record_filter.h"

#include "core/batch/batch_mark.h"
#include "core/batch/expansion.h"
#include "core/batch/kafka_rewrite.h"

namespace mortar {
namespace {

// By codec. Snappy has no levels.
constexpr std::array<int, kafka::COMPRESSION_NAMES.size()> THOROUGH_LEVELS = {0, 9, 0, 12, 19};

}  // namespace

Result<std::span<const Record>> RecordFilter::filter(Yielder& yielder, const Record& record,
                                                     const KeptMessages& kept) {
    survivors_.records.clear();
    survivors_.owners.clear();
    if (kept.count == 0) return std::span<const Record>();
    if (record.kind == RecordKind::KAFKA_BATCH) {
        MORTAR_TRY(filter_kafka(yielder, record, kept));
    } else if (kept.is_all()) {
        survivors_.records.push_back(record);
    } else {
        MORTAR_TRY(filter_native(record, kept));
    }
    return std::span<const Record>(survivors_.records);
}

Result<void> RecordFilter::filter_native(const Record& batch, const KeptMessages& kept) {
    MORTAR_ASSERT(kept.flags.size() == batch.span);
    if (!expand_native_batch(batch, survivors_))
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "a native batch is malformed");
    std::erase_if(survivors_.records, [&](const Record& message) {
        return !kept.flags[sequence_distance(batch.sequence, message.sequence)];
    });
    return {};
}

Result<void> RecordFilter::filter_kafka(Yielder& yielder, const Record& batch,
                                        const KeptMessages& kept) {
    Record survivor = batch;
    survivor.producer_id = {};
    survivor.producer_seq = {};
    survivor.span = sequence_distance(batch.sequence, kept.last) + 1;
    kafka::BatchView view = MORTAR_TRY(kafka::view_batch(batch.value));
    MORTAR_ASSERT(kept.flags.size() == view.count);
    const kafka::BatchHead original = view;
    view.producer_id = view.first_sequence = view.producer_epoch = -1;
    view.other_attributes &= static_cast<std::uint16_t>(~kafka::BatchHead::TRANSACTIONAL);
    view.last_offset_delta = static_cast<std::uint32_t>(survivor.span - 1);
    if (!kept.is_all() || original != view) {
        MORTAR_TRY(encode_kept(yielder, view, kept));
        survivor.value = value_;
    }
    // Time searches bisect on it, so it must not fall with the batch's highest timestamp.
    if (const std::uint64_t latest = latest_event_time_of(batch);
        latest_event_time_of(survivor) != latest) {
        extensions_.assign(batch.extensions.begin(), batch.extensions.end());
        append_latest_event_time(extensions_, latest);
        survivor.extensions = extensions_;
    }
    survivors_.records.push_back(survivor);
    return {};
}

Result<void> RecordFilter::encode_kept(Yielder& yielder, const kafka::BatchView& view,
                                       const KeptMessages& kept) {
    value_.clear();
    value_.reserve(kafka::STORED_HEAD_BYTES + view.messages.size());
    if (kept.is_all()) {
        ByteWriter(value_).zeros(kafka::STORED_HEAD_BYTES);
        ByteWriter(value_).bytes(view.messages);
        kafka::seal_batch(value_, view);
        return yielder.on_work(value_.size());
    }
    kafka::Rewrite rewrite{
        .compression = view.compression, .bytes_max = RECORD_VALUE_BYTES_MAX, .kept = &kept.flags};
    if (MORTAR_TRY(kafka::rewrite_batch(yielder, codecs_, view, rewrite, value_))) return {};
    // The producer compressed better: with a larger window, or else at a higher level.
    rewrite.window_bytes = kafka::Decompressor::memory_for(view.compression, view.messages);
    if (MORTAR_TRY(kafka::rewrite_batch(yielder, codecs_, view, rewrite, value_))) return {};
    rewrite.level = THOROUGH_LEVELS[static_cast<std::size_t>(view.compression)];
    if (MORTAR_TRY(kafka::rewrite_batch(yielder, codecs_, view, rewrite, value_))) return {};
    return make_error(ErrorCode::LIMIT_REACHED, "what is left of the batch at sequence " +
                                                    std::to_string(kept.last.value) +
                                                    " does not compress to 16 MiB");
}

}  // namespace mortar
