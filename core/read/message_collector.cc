#include "core/read/message_collector.h"

#include <algorithm>

namespace mortar {
namespace {

// Such a batch needs no pause, and cannot hold an oversized message unless it is compressed.
constexpr std::size_t DIRECT_BATCH_BYTES_MAX = KafkaFields::KEY_BYTES_MAX;
// Reading a native batch so often costs less than caching it.
constexpr std::uint64_t NATIVE_REREADS_MAX = 4;
constexpr std::size_t COPY_BLOCK_BYTES_MAX = 8U << 10;

}  // namespace

Result<bool> MessageCollector::try_add(const Record& stored) {
    MORTAR_ASSERT(stored.covers(next_));
    if (stored.kind == RecordKind::GAP) {
        advance_to(stored.last().next());
        return true;
    }
    if (has_span(stored.kind) && !is_direct(stored)) return false;
    if (stored.kind == RecordKind::KAFKA_BATCH) {
        MORTAR_TRY(add_kafka_batch(stored));
    } else if (stored.kind == RecordKind::NATIVE_BATCH) {
        MORTAR_TRY(add_native_batch(stored));
    } else {
        result_.records.push_back(stored);
    }
    borrows_ = true;
    used_bytes_ += record_bytes(stored);
    // Only a native batch is taken in part.
    const std::uint64_t added_count = result_.records.size() - count_;
    const std::uint64_t taken_count = std::min(
        {added_count, wanted_.count_max - count_, sequence_distance(next_, wanted_.through) + 1});
    advance_to(taken_count < added_count ? next_.plus(taken_count) : stored.last().next());
    count_ += taken_count;
    return true;
}

bool MessageCollector::is_direct(const Record& batch) const {
    if (batch.value.size() > std::min<std::uint64_t>(wanted_.bytes_max, DIRECT_BATCH_BYTES_MAX))
        return false;
    const bool is_inside = batch.sequence == next_ && batch.last() <= wanted_.through;
    const std::uint64_t room = wanted_.count_max - count_;
    if (batch.kind == RecordKind::NATIVE_BATCH) {
        const std::uint64_t reach =
            std::min(sequence_distance(wanted_.from, wanted_.through), wanted_.count_max - 1);
        return (is_inside && batch.span <= room) || reach > batch.span / NATIVE_REREADS_MAX;
    }
    if (!is_inside) return false;
    const Result<kafka::BatchView> view = kafka::view_batch(batch.value);
    return view.ok() && view->compression == kafka::Compression::NONE && view->count <= room;
}

Result<void> MessageCollector::add_native_batch(const Record& batch) {
    std::vector<Record>& records = result_.records;
    if (records.empty()) records.reserve(std::min<std::uint64_t>(2 * batch.span, ENOUGH_MESSAGES));
    if (!expand_native_batch(batch, result_))
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "a message is malformed");
    records.erase(records.begin(),
                  std::ranges::lower_bound(records, wanted_.from, {}, &Record::sequence));
    return {};
}

Result<void> MessageCollector::add_kafka_batch(const Record& batch) {
    Yielder never;
    BatchExpander expander(batch);
    while (MORTAR_TRY(expander.next(never))) {
        ExpandedMessage message = MORTAR_TRY(expander.read(never));
        MORTAR_ASSERT(!message.is_oversized);
        message.record.key = copy(message.record.key);
        message.record.extensions = copy(message.record.extensions);
        result_.records.push_back(message.record);
    }
    return {};
}

void MessageCollector::add(const DecodedRun& run) {
    MORTAR_ASSERT(run.first <= next_ && next_ < run.next);
    const auto first =
        std::ranges::lower_bound(run.entries, sequence_distance(run.batch.sequence, next_),
                                 std::less(), &DecodedRun::Entry::index);
    const auto sequence_at = [&run](auto entry) {
        return entry == run.entries.end() ? run.next : run.sequence_of(*entry);
    };
    auto end = first;
    std::size_t bytes = 0;
    advance_to(sequence_at(first));
    while (end != run.entries.end() && !is_full() && (takes_excerpts_ || !end->is_oversized)) {
        bytes += end->size_bytes();
        used_bytes_ += sizeof(DecodedRun::Entry) + end->size_bytes();
        ++count_;
        advance_to(sequence_at(++end));
    }
    if (end == first) return;
    ByteReader copied(copy(ByteSpan(run.bytes).subspan(first->offset, bytes)));
    if (result_.records.empty()) result_.records.reserve(count_);
    for (const DecodedRun::Entry& entry : std::span(first, end)) {
        Record& message = result_.records.emplace_back(message_head(run.batch, entry.index));
        message.key = copied.bytes(entry.key_bytes);
        message.value = copied.bytes(entry.value_bytes);
        message.extensions = copied.bytes(entry.extensions_bytes);
    }
}

// Blocks start at the exact size and double, so that a small result holds little more than its messages.
ByteSpan MessageCollector::copy(ByteSpan bytes) {
    if (bytes.empty()) return {};
    if (block_ == nullptr || block_->capacity() - block_->size() < bytes.size()) {
        const std::size_t doubled = block_ == nullptr ? 0 : 2 * block_->capacity();
        block_ = std::make_shared<ByteVector>();
        block_->reserve(std::max(bytes.size(), std::min(doubled, COPY_BLOCK_BYTES_MAX)));
        result_.owners.push_back(block_);
        result_.pinned_bytes += block_->capacity();
    }
    ByteWriter(*block_).bytes(bytes);
    return ByteSpan(*block_).last(bytes.size());
}

Messages MessageCollector::finish(RecordBatch stored) {
    MORTAR_ASSERT(!is_empty());
    if (borrows_) {
        std::ranges::move(stored.owners, std::back_inserter(result_.owners));
        result_.pinned_bytes += stored.pinned_bytes;
    }
    // The last batch may have added more, or may be malformed.
    result_.records.resize(count_);
    result_.next = next_;
    return std::move(result_);
}

}  // namespace mortar
