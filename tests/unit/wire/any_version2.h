// any_version2: decodes anything that wire version 2 adds or changes, and encodes what came out.
#pragma once

#include <array>

#include "core/wire/admin_ops.h"
#include "core/wire/codec.h"
#include "core/wire/headers.h"
#include "core/wire/queries.h"

namespace mortar::testing {

// Returns the payload of a frame, the result of an OK, or headers. A tail that the decoder ignores is left out.
using Reencoder = Result<ByteVector> (*)(ByteSpan);

template <class Message>
Result<ByteVector> payload_again(const Result<Message>& message) {
    if (!message.ok()) return message.error();
    ByteVector frame;
    wire::encode(frame, *message);
    return ByteVector(frame.begin() + wire::FRAME_HEAD_BYTES, frame.end());
}
template <auto decode>
Result<ByteVector> reencode_request(ByteSpan payload) {
    return payload_again(decode(payload));
}
template <auto decode>
Result<ByteVector> reencode_versioned(ByteSpan payload) {
    return payload_again(decode(wire::WIRE_VERSION_MAX, payload));
}
template <auto decode>
Result<ByteVector> reencode_query_result(ByteSpan result) {
    return wire::encode_result(MORTAR_TRY(decode(result)));
}
template <auto decode>
Result<ByteVector> reencode_with_long_ids(ByteSpan payload) {
    return payload_again(decode(payload, wire::TopicIds::LONG));
}
inline Result<ByteVector> reencode_pub(ByteSpan payload) {
    return payload_again(
        wire::decode_pub_of(wire::WIRE_VERSION_MAX, payload, wire::TopicIds::LONG));
}
inline Result<ByteVector> reencode_list_result(ByteSpan result) {
    return wire::encode_result(MORTAR_TRY(wire::decode_list_result(result, wire::Subject::TOPIC)));
}
inline Result<ByteVector> reencode_connect(ByteSpan payload) {
    return payload_again(wire::decode_connect_up_to(payload, wire::WIRE_VERSION_MAX));
}
inline Result<ByteVector> reencode_read_result(ByteSpan result) {
    wire::ReadResultWriter writer;
    for (const wire::StoredMessage& message : MORTAR_TRY(wire::decode_read_result(result)))
        writer.add(message);
    return writer.bytes();
}
inline Result<ByteVector> reencode_headers(ByteSpan encoded) {
    MORTAR_TRY(wire::check_headers(encoded, 0));
    return wire::encode_headers(wire::decode_headers(encoded).value(), 0);
}

inline constexpr std::array<Reencoder, 19> VERSION_2_REENCODERS = {
    reencode_connect,
    reencode_pub,
    reencode_versioned<wire::decode_msg_of>,
    reencode_versioned<wire::decode_ok_of>,
    reencode_with_long_ids<wire::decode_list>,
    reencode_request<wire::decode_describe>,
    reencode_with_long_ids<wire::decode_locate>,
    reencode_with_long_ids<wire::decode_read>,
    reencode_with_long_ids<wire::decode_seek>,
    reencode_list_result,
    reencode_query_result<wire::decode_topic_description>,
    reencode_query_result<wire::decode_group_description>,
    reencode_query_result<wire::decode_locate_result>,
    reencode_query_result<wire::decode_seek_result>,
    reencode_read_result,
    reencode_request<wire::decode_token_request>,
    reencode_request<wire::decode_backup_request>,
    reencode_query_result<wire::decode_token_list>,
    reencode_headers};

}  // namespace mortar::testing
