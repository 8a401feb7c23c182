// Translates between Kafka's messages and the records of a log, so that clients of both protocols share topics.
// What a native message cannot express is kept in extensions for Kafka consumers, and native consumers get the nearest thing: an
// empty value for null, the headers that they can represent, and for a long key its beginning followed by its SHA-256.
#pragma once

#include <deque>

#include "core/kafka/record_batch.h"
#include "core/produce/publish_request.h"

namespace mortar::kafka {

inline constexpr std::size_t KEY_BYTES_MAX = KafkaFields::KEY_BYTES_MAX;
inline constexpr std::size_t HEADERS_BYTES_MAX = KafkaFields::HEADERS_BYTES_MAX;
inline constexpr std::size_t MESSAGE_BYTES_MAX = KafkaFields::RECORD_BYTES_MAX;
// Of a batch in the log. The smallest budget for unsynced records has room for it.
inline constexpr std::size_t STORED_BATCH_BYTES_MAX = 32u << 20;

// False if the result does not say exactly the same.
bool to_native_headers(ByteSpan encoded, ByteVector& native);
ByteVector shortened_key(ByteSpan long_key);

class StoredBatch {
  public:
    // The result borrows from `parsed`. MESSAGE_TOO_LARGE.
    Status build(PartitionKey key, const ParsedBatch& parsed);
    const BatchRequest& request() const { return request_; }

  private:
    void add_extensions(const Message& message, BatchMessage& stored);

    BatchRequest request_;
    std::vector<BatchMessage> messages_;
    std::deque<ByteVector> buffers_;
};

// Borrows from the record, and from `buffer`, which it overwrites.
Message message_of(Record record, ByteVector& buffer);

}  // namespace mortar::kafka
