#include "core/produce/open_batches.h"

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

std::size_t content_bytes(const PublishRequest& request) {
    return request.key.size() + request.value.size() +
           (request.properties ? request.properties->headers.size() : 0);
}

}  // namespace

bool is_batchable(const PublishRequest& request) {
    return !request.is_replay && !request.is_internal && request.kafka_fields.empty() &&
           content_bytes(request) <= BATCHED_MESSAGE_BYTES_MAX;
}

bool OpenBatch::is_continued_by(const PublishRequest& request) const {
    // Three lengths, and the type and length of the headers.
    constexpr std::size_t FRAMING_BYTES_MAX = 3 * 2 + 5;
    if (messages.empty() || request.producer_id != producer_id) return false;
    if (producer_id != ProducerId(0) && request.producer_seq != first_seq.plus(messages.size()))
        return false;
    return value_bytes + FRAMING_BYTES_MAX + content_bytes(request) <= NATIVE_BATCH_BYTES_MAX;
}

Record OpenBatch::to_record(NativeBatchWriter& writer) const {
    Record record;
    record.producer_id = producer_id;
    record.producer_seq = first_seq;
    if (messages.size() == 1) {
        record.key = messages.front().key;
        record.value = messages.front().value;
        record.extensions = messages.front().extensions;
        return record;
    }
    MORTAR_SOMETIMES(true, "publish: messages share a record");
    writer.clear();
    for (const NativeMessage& message : messages)
        writer.add(message);
    record.kind = RecordKind::NATIVE_BATCH;
    record.span = writer.count();
    record.value = writer.value();
    return record;
}

OpenBatch& OpenBatches::of(Partition& partition) {
    const auto index = static_cast<std::size_t>(
        std::find(partitions_.begin(), partitions_.end(), &partition) - partitions_.begin());
    if (index == partitions_.size()) partitions_.push_back(&partition);
    if (index == batches_.size()) batches_.emplace_back();
    batches_[index].partition = &partition;
    return batches_[index];
}

std::size_t OpenBatches::add(OpenBatch& batch, const PublishRequest& request, ByteVector extensions,
                             PublishCompletion&& completion) {
    const bool is_first = batch.messages.empty();
    if (is_first) {
        batch.previous = batch.partition->log().last_sequence();
        batch.producer_id = request.producer_id;
        batch.first_seq = request.producer_seq;
    }
    NativeMessage message{request.key, request.value};
    if (!extensions.empty())
        message.extensions = batch.extensions.emplace_back(std::move(extensions));
    const std::uint32_t bytes = request.plain_bytes(message.extensions);
    const std::size_t encoded_bytes = NativeBatchWriter::encoded_bytes(message);
    batch.messages.push_back(message);
    batch.waiters.push_back(
        {std::move(completion), batch.previous.plus(batch.messages.size()), {}, NEVER, bytes});
    batch.value_bytes += encoded_bytes;
    plain_bytes_ += bytes;
    return is_first ? bytes : encoded_bytes;
}

void OpenBatches::clear(OpenBatch& batch) {
    for (const CommitWaiters::Waiter& waiter : batch.waiters) {
        MORTAR_ASSERT(!waiter.completion.is_pending());
        plain_bytes_ -= waiter.bytes;
    }
    batch.messages.clear();
    batch.extensions.clear();
    batch.waiters.clear();
    batch.value_bytes = 0;
}

void OpenBatches::forget_partitions() {
    MORTAR_ASSERT(plain_bytes_ == 0);
    partitions_.clear();
}

}  // namespace mortar
