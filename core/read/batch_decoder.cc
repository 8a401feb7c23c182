#include "core/read/batch_decoder.h"

#include "core/base/kafka_fields.h"

namespace mortar {
namespace {

Record with_bytes(Record record, ByteSpan value, ByteSpan extensions) {
    record.value = value;
    record.extensions = extensions;
    return record;
}

}  // namespace

BatchDecoder::BatchDecoder(const Record& batch, kafka::CodecPool& codecs, Mutex& large_message)
    : large_message_(large_message),
      value_(batch.value.begin(), batch.value.end()),
      extensions_(batch.extensions.begin(), batch.extensions.end()),
      batch_(with_bytes(batch, value_, extensions_)),
      codec_bytes_(BatchExpander::memory_for(batch_)),
      expander_(batch_, &codecs),
      position_(batch.sequence) {}

Result<DecodedRun> BatchDecoder::decode(Fiber& fiber, Sequence from, Sequence end,
                                        std::size_t bytes_max) {
    MORTAR_ASSERT(position_ <= from && from <= last());
    MORTAR_ASSERT(from < end);
    Yielder yielder(fiber);
    if (!std::exchange(has_begun_, true)) MORTAR_TRY(advance(yielder));
    while (position_ < from)
        MORTAR_TRY(advance(yielder));
    DecodedRun run{with_bytes(batch_, {}, {}), from, from};
    run.bytes.reserve(std::min(bytes_max, value_.size()));
    if (position_ == from && expander_.encoded_bytes() > bytes_max) {
        const Mutex::Guard guard = MORTAR_TRY(large_message_.lock(fiber));
        MORTAR_TRY(add_message(yielder, run));
    }
    while (position_ < end && position_ <= last() &&
           run.memory_bytes() + expander_.encoded_bytes() <= bytes_max)
        MORTAR_TRY(add_message(yielder, run));
    run.next = position_;
    run.entries.shrink_to_fit();
    run.bytes.shrink_to_fit();
    MORTAR_ASSERT(run.next > from);
    return run;
}

Result<void> BatchDecoder::advance(Yielder& yielder) {
    const bool has_message = MORTAR_TRY(expander_.next(yielder));
    position_ = has_message ? expander_.sequence() : last().next();
    return {};
}

Result<void> BatchDecoder::add_message(Yielder& yielder, DecodedRun& run) {
    const ExpandedMessage expanded = MORTAR_TRY(expander_.read(yielder));
    const Record& message = expanded.record;
    largest_message_bytes_ = std::max(largest_message_bytes_, expander_.encoded_bytes());
    DecodedRun::Entry& entry = run.entries.emplace_back();
    entry.index = static_cast<std::uint32_t>(sequence_distance(batch_.sequence, position_));
    entry.offset = static_cast<std::uint32_t>(run.bytes.size());
    entry.is_oversized = expanded.is_oversized;
    entry.key_bytes = static_cast<std::uint8_t>(message.key.size());
    entry.value_bytes = static_cast<std::uint32_t>(message.value.size());
    entry.extensions_bytes = static_cast<std::uint32_t>(message.extensions.size());
    largest_extensions_bytes_ = std::max(largest_extensions_bytes_, message.extensions.size());
    // A large message is the first, and is then copied only once.
    if (run.bytes.empty()) run.bytes.reserve(entry.size_bytes());
    for (const ByteSpan part : {message.key, message.value, message.extensions})
        ByteWriter(run.bytes).bytes(part);
    return advance(yielder);
}

// The expander keeps its buffers at the size of the largest message.
std::size_t BatchDecoder::memory_bytes() const {
    return sizeof(BatchDecoder) + record_bytes(batch_) + codec_bytes_ + largest_extensions_bytes_ +
           std::min(largest_message_bytes_, KafkaFields::RECORD_BYTES_MAX);
}

}  // namespace mortar
