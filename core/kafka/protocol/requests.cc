#include "core/kafka/protocol/requests.h"

namespace mortar::kafka {

Result<Request> decode_request(ByteSpan frame) {
    Reader in(frame);
    const std::int16_t key = in.i16();
    Request request{{find_api(ApiKey{key}), in.i16(), in.i32()}, in.nullable_string().value_or("")};
    if (in.failed()) return make_error(ErrorCode::MALFORMED_PAYLOAD, "the header is incomplete");
    const auto refuse = [&](ErrorCode code, const std::string& why) {
        return make_error(code, "API key " + std::to_string(key) + " version " +
                                    std::to_string(request.version) + " " + why);
    };
    // A native frame begins with its op, which is never 0.
    if (frame.front() != std::byte{0})
        return refuse(ErrorCode::UNKNOWN_OP, "is not Kafka's: native clients use listen_client");
    if (request.api == nullptr) return refuse(ErrorCode::UNKNOWN_OP, "is not supported");
    const Api& api = *request.api;
    request.body = api.request.create();
    // Before version 5, its body has nothing that the broker uses.
    if (api.key == ApiKey::API_VERSIONS && (request.version < 5 || !api.serves(request.version)))
        return request;
    if (!api.serves(request.version)) {
        return refuse(ErrorCode::UNSUPPORTED_VERSION, "is not among the versions " +
                                                          std::to_string(api.version_min) + " to " +
                                                          std::to_string(api.version_max));
    }
    in.set_encoding(api.encoding(request.version));
    in.skip_tags();  // of the header
    const std::string_view field =
        decode_message(api.request, request.body.get(), request.version, in);
    if (in.has_too_many_elements()) {
        return refuse(ErrorCode::MALFORMED_PAYLOAD,
                      "has more than " + std::to_string(REQUEST_ELEMENT_COUNT_MAX) + " elements");
    }
    if (in.failed())
        return refuse(ErrorCode::MALFORMED_PAYLOAD, "is malformed at " + std::string(field));
    request.element_count = in.element_count();
    return request;
}

FrameParts encode_response(const RequestHead& head, void* body) {
    constexpr std::size_t USUAL_RESPONSE_BYTES = 128;
    const Api& api = *head.api;
    // A client that is too new gets ApiVersions in version 0, so that header is the same in all versions.
    const std::int16_t version = api.serves(head.version) ? head.version : std::int16_t{0};
    FrameParts frame;
    frame.tail.reserve(USUAL_RESPONSE_BYTES);
    Writer out(frame.tail, api.encoding(version));
    out.i32(0);  // the length
    out.i32(head.correlation_id);
    if (api.key != ApiKey::API_VERSIONS) out.no_tags();
    encode_message(api.response, body, version, out.encoding(), frame);
    ByteVector& first = frame.parts.empty() ? frame.tail : frame.parts.front().owned;
    store_be(first.data(), static_cast<std::uint32_t>(frame.size() - sizeof(std::int32_t)));
    return frame;
}

}  // namespace mortar::kafka
