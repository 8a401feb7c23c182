#include "core/produce/publish_request.h"

namespace mortar {
namespace {

constexpr std::size_t EMPTY_EXTENSION_BYTES = 5;
constexpr std::size_t TIME_EXTENSION_BYTES = EMPTY_EXTENSION_BYTES + 8;

}  // namespace

std::size_t EncodedBatch::stored_bytes() const {
    return record_bytes(RECORD_SPAN_BYTES, value.size()) + 2 * TIME_EXTENSION_BYTES;
}

std::size_t ImportedRange::stored_bytes() const {
    return EncodedBatch{batch}.stored_bytes() + EMPTY_EXTENSION_BYTES;
}

std::size_t BatchRequest::stored_bytes() const {
    if (whole) return whole->stored_bytes();
    // Of the mark, and of the time that marks a step of the clock.
    constexpr std::size_t ADDED_EXTENSION_BYTES_MAX = BATCH_MARK_BYTES_MAX + TIME_EXTENSION_BYTES;
    std::size_t bytes = 0;
    for (const BatchMessage& message : messages) {
        bytes += record_bytes(message.key.size(), message.value.size()) +
                 message.extensions.size() + ADDED_EXTENSION_BYTES_MAX;
    }
    return bytes;
}

}  // namespace mortar
