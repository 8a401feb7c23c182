// Decodes and encodes any Kafka message from its declaration.
#pragma once

#include <memory>

#include "core/kafka/protocol/codec.h"
#include "core/kafka/protocol/frame_part.h"

namespace mortar::kafka {

class Fields;

// One of the structs in core/kafka/protocol/messages, for code that handles them all.
struct MessageType {
    std::shared_ptr<void> (*create)();
    void (*visit)(void* message, Fields& fields);
};

// The bytes of a frame, in pieces so that record batches are not copied.
struct FrameParts {
    std::vector<FramePart> parts = {};  // before the tail
    ByteVector tail = {};
    std::size_t batch_bytes = 0;

    std::size_t size() const;
};

// If the reader fails, it returns the name of the field at which it did.
std::string_view decode_message(const MessageType& type, void* message, std::int16_t version,
                                Reader& in);
// Appends the message, and takes its Batches.
void encode_message(const MessageType& type, void* message, std::int16_t version, Encoding encoding,
                    FrameParts& into);

}  // namespace mortar::kafka
