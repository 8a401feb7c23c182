// Translates between Kafka's messages and the records of a log, so that clients of both protocols share topics.
// What a native message cannot express is kept in extensions for Kafka consumers, and native consumers get the nearest thing: an
// empty value for null, the headers that they can represent, and for a long key its beginning followed by its SHA-256.
#pragma once

#include "core/batch/batch_mark.h"
#include "core/batch/kafka_batch.h"

namespace mortar::kafka {

// Of a message that is stored as a record of its own.
inline constexpr std::size_t KEY_BYTES_MAX = KafkaFields::KEY_BYTES_MAX;
inline constexpr std::size_t HEADERS_BYTES_MAX = KafkaFields::HEADERS_BYTES_MAX;
inline constexpr std::size_t MESSAGE_BYTES_MAX = KafkaFields::RECORD_BYTES_MAX;

// Appends to `native`. False if the result does not say exactly the same.
bool to_native_headers(ByteSpan encoded, ByteVector& native);
ByteVector shortened_key(ByteSpan long_key);

// Without its place in the batch and the latest event time.
BatchMark mark_of(const Message& message);
// Appends the extensions that follow the mark: KAFKA_HEADERS, HEADERS and LONG_KEY, each only if needed. Returns the native key,
// which borrows from the message or from `buffer`. It overwrites `buffer`.
ByteSpan translate_message(const Message& message, ByteVector& extensions, ByteVector& buffer);

// Of a plain record. Borrows from the record, and from `buffer`, which it overwrites.
Message message_of(Record record, ByteVector& buffer);

}  // namespace mortar::kafka
