// The value of a NATIVE_BATCH record: for each message the lengths of its key, value and extensions as unsigned varints, and then
// those bytes. Message i has the record's sequence plus i, its timestamp, and its producer_seq plus i (plus 0 for producer 0).
// LATEST_TIME and LATEST_EVENT_TIME are extensions of the record, and apply to all its messages.
#pragma once

#include <optional>

#include "core/base/bytes.h"

namespace mortar {

// Borrows its bytes.
struct NativeMessage {
    ByteSpan key;
    ByteSpan value;
    ByteSpan extensions = {};
};

class NativeBatchWriter {
  public:
    // By how much `add` lengthens the value.
    static std::size_t encoded_bytes(const NativeMessage& message);

    void add(const NativeMessage& message);
    // Keeps the buffer.
    void clear() { used_bytes_ = count_ = 0; }

    // Valid until the next change.
    ByteSpan value() const { return {buffer_.data(), used_bytes_}; }
    std::size_t count() const { return count_; }
    std::size_t capacity_bytes() const { return buffer_.size(); }

  private:
    ByteVector buffer_;
    std::size_t used_bytes_ = 0;
    std::size_t count_ = 0;
};

// Walks a value, which it borrows and does not trust.
class NativeBatchCursor {
  public:
    // `value` may also be the rest of one, from an earlier cursor's offset on.
    explicit NativeBatchCursor(ByteSpan value) : reader_(value) {}

    // Nothing at the end, and from the first message that is truncated or beyond the limits of a record.
    std::optional<NativeMessage> next();
    // Every message was read, and was well-formed.
    bool finished() const { return reader_.finished(); }
    // Of the next message.
    std::size_t offset() const { return reader_.offset(); }

  private:
    ByteReader reader_;
};

// Of all the messages in such a value.
std::uint64_t key_and_value_bytes(ByteSpan batch);

}  // namespace mortar
