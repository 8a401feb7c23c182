#include "core/produce/publish_request.h"

namespace mortar {

std::size_t BatchRequest::stored_bytes() const {
    // Of the mark, and of the time that marks a step of the clock.
    constexpr std::size_t ADDED_EXTENSION_BYTES_MAX = BATCH_MARK_BYTES_MAX + 5 + 8;
    std::size_t bytes = 0;
    for (const BatchMessage& message : messages) {
        bytes += record_bytes(message.key.size(), message.value.size()) +
                 message.extensions.size() + ADDED_EXTENSION_BYTES_MAX;
    }
    return bytes;
}

}  // namespace mortar
