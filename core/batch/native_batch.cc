#include "core/batch/native_batch.h"

#include <algorithm>

#include "core/base/varint.h"
#include "core/log/record.h"

namespace mortar {

std::size_t NativeBatchWriter::encoded_bytes(const NativeMessage& message) {
    const auto with_length = [](ByteSpan part) { return varint_bytes(part.size()) + part.size(); };
    return with_length(message.key) + with_length(message.value) + with_length(message.extensions);
}

void NativeBatchWriter::add(const NativeMessage& message) {
    const std::size_t end = used_bytes_ + encoded_bytes(message);
    if (end > buffer_.size()) buffer_.resize(std::bit_ceil(end));
    std::byte* at = buffer_.data() + used_bytes_;
    at = store_varint(at, message.key.size());
    at = store_varint(at, message.value.size());
    at = store_varint(at, message.extensions.size());
    at = std::copy(message.key.begin(), message.key.end(), at);
    at = std::copy(message.value.begin(), message.value.end(), at);
    std::copy(message.extensions.begin(), message.extensions.end(), at);
    used_bytes_ = end;
    ++count_;
}

std::optional<NativeMessage> NativeBatchCursor::next() {
    if (reader_.remaining() == 0) return std::nullopt;
    // An excessive length fails the reader when it is used.
    const auto read_length = [this](std::size_t limit) {
        const std::uint64_t length = read_varint(reader_);
        return length <= limit ? length : SIZE_MAX;
    };
    const std::size_t key_bytes = read_length(RECORD_KEY_BYTES_MAX);
    const std::size_t value_bytes = read_length(RECORD_VALUE_BYTES_MAX);
    const std::size_t extensions_bytes = read_length(RECORD_EXTENSIONS_BYTES_MAX);
    const NativeMessage message{reader_.bytes(key_bytes), reader_.bytes(value_bytes),
                                reader_.bytes(extensions_bytes)};
    if (reader_.failed()) return std::nullopt;
    return message;
}

std::uint64_t key_and_value_bytes(ByteSpan batch) {
    std::uint64_t bytes = 0;
    NativeBatchCursor cursor(batch);
    while (const std::optional<NativeMessage> message = cursor.next())
        bytes += message->key.size() + message->value.size();
    return bytes;
}

}  // namespace mortar
