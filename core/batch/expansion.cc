#include "core/batch/expansion.h"

#include <fmt/format.h>

#include "core/base/undeliverable.h"
#include "core/batch/extensions.h"
#include "core/batch/kafka_message.h"

namespace mortar {
namespace {

// The lengths of a Kafka message's key and value, and the count of its headers.
constexpr std::size_t BODY_LENGTHS_BYTES_MAX = 15;
// Native clients turn a timestamp into a date, which fails from here on. Some Kafka producers write nanoseconds.
constexpr std::int64_t YEAR_10000_UNIX_MS = 253'402'300'800'000;

Error batch_contradicts_span() {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "its messages do not match its sequences");
}

std::size_t content_bytes(const kafka::Message& message) {
    return message.key.value_or(ByteSpan()).size() + message.value.value_or(ByteSpan()).size() +
           message.headers.size();
}

// Of a message that is too large to hold. It has the key, unless that is too large itself.
Result<kafka::Message> read_only_key(Yielder& yielder, kafka::BatchCursor& cursor) {
    kafka::Message message{cursor.timestamp_unix_ms(), std::nullopt, ByteSpan()};
    const std::int64_t length = MORTAR_TRY(cursor.read_length(yielder));
    const auto key_bytes = static_cast<std::size_t>(length);
    if (length >= 0 && key_bytes <= KafkaFields::RECORD_BYTES_MAX)
        message.key = MORTAR_TRY(cursor.read_bytes(yielder, key_bytes));
    return message;
}

}  // namespace

bool expand_native_batch(const Record& batch, RecordBatch& into) {
    NativeBatchCursor cursor(batch.value);
    std::shared_ptr<ByteVector> joined;
    if (batch.span > batch.value.size()) return false;
    for (std::uint64_t index = 0; index < batch.span; ++index) {
        const std::optional<NativeMessage> message = cursor.next();
        if (!message) return false;
        Record& record = into.records.emplace_back(message_head(batch, index));
        record.key = message->key;
        record.value = message->value;
        record.extensions = message->extensions.empty() ? batch.extensions : message->extensions;
        if (message->extensions.empty() || batch.extensions.empty()) continue;
        const std::size_t bytes = message->extensions.size() + batch.extensions.size();
        if (joined == nullptr || joined->capacity() - joined->size() < bytes) {
            joined = std::make_shared<ByteVector>();
            joined->reserve(std::max(bytes, batch.value.size()));
            into.owners.push_back(joined);
            into.pinned_bytes += joined->capacity();
        }
        ByteWriter(*joined).bytes(message->extensions);
        ByteWriter(*joined).bytes(batch.extensions);
        record.extensions = ByteSpan(*joined).last(bytes);
    }
    return cursor.finished();
}

Result<std::uint64_t> message_count_of(const Record& record) {
    if (record.kind == RecordKind::GAP) return std::uint64_t{0};
    if (record.kind != RecordKind::KAFKA_BATCH) return record.span;
    const std::uint64_t count = MORTAR_TRY(kafka::view_batch(record.value)).count;
    if (count > record.span) return batch_contradicts_span();
    return count;
}

BatchExpander::BatchExpander(const Record& batch, kafka::CodecPool* pool)
    : batch_(batch),
      latest_unix_ms_(latest_time_of(batch)),
      latest_event_unix_ms_(latest_event_time_of(batch)),
      is_imported_(is_imported(batch)),
      native_(batch.value) {
    if (batch.kind == RecordKind::NATIVE_BATCH) return;
    MORTAR_ASSERT(batch.kind == RecordKind::KAFKA_BATCH);
    if (const Result<kafka::BatchView> view = kafka::view_batch(batch.value); view.ok())
        kafka_.emplace(*view, pool);
}

std::size_t BatchExpander::memory_for(const Record& batch) {
    if (batch.kind != RecordKind::KAFKA_BATCH) return 0;
    const Result<kafka::BatchView> view = kafka::view_batch(batch.value);
    return view.ok() ? kafka::Decompressor::memory_for(view->compression, view->messages) : 0;
}

Result<bool> BatchExpander::next(Yielder& yielder) {
    if (batch_.kind == RecordKind::NATIVE_BATCH) return next_native(yielder);
    if (!kafka_) return kafka::view_batch(batch_.value).error();
    if (!MORTAR_TRY(kafka_->next(yielder))) return false;
    return move_to(kafka_->offset_delta());
}

Result<bool> BatchExpander::next_native(Yielder& yielder) {
    const std::optional<NativeMessage> message = native_.next();
    if (!message) {
        if (!native_.finished() || next_index_ != batch_.span) return batch_contradicts_span();
        return false;
    }
    MORTAR_TRY(move_to(next_index_));
    message_.key = message->key;
    message_.value = message->value;
    message_.extensions = message->extensions;
    MORTAR_TRY(yielder.on_work(RECORD_FIXED_BYTES));
    return true;
}

Result<bool> BatchExpander::move_to(std::uint64_t index) {
    if (index < next_index_ || index >= batch_.span) return batch_contradicts_span();
    next_index_ = index + 1;
    message_ = message_head(batch_, index);
    return true;
}

std::int64_t BatchExpander::event_unix_ms() const {
    return kafka_ ? kafka_->timestamp_unix_ms()
                  : static_cast<std::int64_t>(batch_.timestamp_unix_ms);
}

std::size_t BatchExpander::encoded_bytes() const {
    return kafka_ ? kafka_->body_bytes()
                  : message_.key.size() + message_.value.size() + message_.extensions.size();
}

Result<ExpandedMessage> BatchExpander::read(Yielder& yielder) {
    extensions_.clear();
    if (kafka_) return read_kafka(yielder, *kafka_);
    if (!batch_.extensions.empty()) {
        ByteWriter(extensions_).bytes(message_.extensions);
        ByteWriter(extensions_).bytes(batch_.extensions);
        message_.extensions = extensions_;
    }
    return ExpandedMessage{message_};
}

Result<ExpandedMessage> BatchExpander::read_kafka(Yielder& yielder, kafka::BatchCursor& cursor) {
    const bool can_hold =
        cursor.body_bytes() <= KafkaFields::RECORD_BYTES_MAX + BODY_LENGTHS_BYTES_MAX;
    const kafka::Message message =
        MORTAR_TRY(can_hold ? cursor.read(yielder) : read_only_key(yielder, cursor));
    if (!can_hold || content_bytes(message) > KafkaFields::RECORD_BYTES_MAX) {
        return make_excerpt(
            message,
            fmt::format("The record has {} bytes, and native clients take at most 15.75 MiB.",
                        cursor.body_bytes()),
            false);
    }
    if (message.key && message.key->size() > KafkaFields::KEY_BYTES_MAX) {
        return make_excerpt(
            message,
            fmt::format("The record's key has {} bytes, and native clients take at most {}.",
                        message.key->size(), KafkaFields::KEY_BYTES_MAX),
            true);
    }
    add_marks(message);
    message_.key = kafka::translate_message(message, extensions_, key_);
    if (latest_unix_ms_ != batch_.timestamp_unix_ms)
        append_latest_time(extensions_, latest_unix_ms_);
    message_.value = message.value.value_or(ByteSpan());
    message_.extensions = extensions_;
    return ExpandedMessage{message_};
}

ExpandedMessage BatchExpander::make_excerpt(kafka::Message message, std::string_view cause,
                                            bool keeps_value) {
    const std::string note = fmt::format("{} A Kafka client can read it at offset {}.", cause,
                                         message_.sequence.value - 1);
    if (!keeps_value) {
        omitted_value_ = std::string(OMITTED_VALUE_PREFIX) + note;
        message.value = as_byte_span(omitted_value_);
    }
    add_marks(message);
    const kafka::Header first{UNDELIVERABLE_HEADER, as_byte_span(note)};
    ByteVector encoded;
    kafka::encode_headers(encoded, {&first, 1});
    ByteVector headers;
    kafka::to_native_headers(encoded, headers);
    if (!message.headers.empty()) kafka::to_native_headers(message.headers, headers);
    append_extension(extensions_, Extension::HEADERS, headers);
    message_.key = message.key.value_or(ByteSpan());
    if (message_.key.size() > RECORD_KEY_BYTES_MAX) {
        key_ = kafka::shortened_key(message_.key);
        message_.key = key_;
    }
    message_.value = message.value.value_or(ByteSpan());
    message_.extensions = extensions_;
    return {message_, true};
}

void BatchExpander::add_marks(const kafka::Message& message) {
    BatchMark mark = kafka::mark_of(message);
    mark.index = static_cast<std::uint32_t>(next_index_ - 1);
    mark.is_last = next_index_ == batch_.span;
    mark.latest_event_unix_ms = latest_event_unix_ms_;
    append_batch_mark(extensions_, mark, batch_.timestamp_unix_ms);
    if (is_imported_ && message.timestamp_unix_ms > 0 &&
        message.timestamp_unix_ms < YEAR_10000_UNIX_MS)
        append_first_time(extensions_, static_cast<std::uint64_t>(message.timestamp_unix_ms));
}

}  // namespace mortar
