// The headers of Kafka's requests and responses. A request borrows from its frame, and bytes after its last field are ignored.
#pragma once

#include "core/kafka/protocol/apis.h"

namespace mortar::kafka {

// What a response needs of its request.
struct RequestHead {
    const Api* api = nullptr;
    std::int16_t version = 0;
    std::int32_t correlation_id = 0;
};

struct Request : RequestHead {
    std::string_view client_id = {};
    std::shared_ptr<void> body = {};  // of the type api->request
    std::size_t element_count = 0;    // of all its arrays and tagged fields

    template <class Body>
    Body& as() const {
        return *static_cast<Body*>(body.get());
    }
};

// frame: without its length. UNKNOWN_OP, UNSUPPORTED_VERSION, MALFORMED_PAYLOAD. ApiVersions is accepted in any version.
Result<Request> decode_request(ByteSpan frame);
// body: of the type head.api->response. The frame includes its length.
FrameParts encode_response(const RequestHead& head, void* body);

}  // namespace mortar::kafka
