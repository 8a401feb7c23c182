#include "sim/workload/kafka_connection.h"

#include <algorithm>

#include "sim/base/broker_node.h"

namespace mortar::sim {

Result<void> KafkaConnection::connect(Fiber& fiber, const std::string& address) {
    constexpr Duration CONNECT_TIMEOUT = seconds(1);
    close();
    received_bytes_ = 0;
    address_ = address;
    conn_ = MORTAR_TRY(node_.net().connect(fiber, address, node_.clock().now() + CONNECT_TIMEOUT));
    return {};
}

Result<void> KafkaConnection::open(Fiber& fiber, const std::string& address,
                                   const std::string& token) {
    MORTAR_TRY(connect(fiber, address));
    const auto handshake = MORTAR_TRY(call(fiber, kafka_wire::SaslHandshakeRequest{"PLAIN"}));
    if (handshake.code != kafka_wire::NO_ERROR)
        return make_error(ErrorCode::AUTH_FAILED, "SASL PLAIN is not offered");
    const std::string credentials = '\0' + node_.name() + '\0' + token;
    kafka_wire::SaslAuthenticateRequest request;
    ByteWriter(request.message).bytes(as_byte_span(credentials));
    if (MORTAR_TRY(call(fiber, request)).status.code != kafka_wire::NO_ERROR)
        return make_error(ErrorCode::AUTH_FAILED, "the token is refused");
    return {};
}

std::int16_t KafkaConnection::version_of(kafka_wire::Api api) {
    const auto [version, is_new] = versions_.try_emplace(api.key);
    if (!is_new) return version->second;
    // Older versions of Metadata create the topics that they name.
    int oldest = api.key == kafka_wire::api::METADATA.key ? 4 : api.version_min;
    // After version 0, the credentials would go without a header.
    if (api.key == kafka_wire::api::SASL_HANDSHAKE.key) oldest = 1;
    const int newest = topic_ids_.empty() ? std::min<int>(api.version_max, api.topic_ids_since - 1)
                                          : api.version_max;
    return version->second =
               static_cast<std::int16_t>(uses_newest_ ? newest : rng_.between(oldest, newest));
}

Result<void> KafkaConnection::write(Fiber& fiber, std::int16_t key, std::int16_t version,
                                    ByteSpan body) {
    const ByteVector bytes = kafka_wire::request_frame(key, version, ++last_correlation_id_, body);
    const ByteSpan frame = bytes;
    return conn_->write(fiber, std::span(&frame, 1), node_.clock().now() + REQUEST_TIMEOUT);
}

Result<ByteVector> KafkaConnection::read_body(Fiber& fiber, MonoTime deadline) {
    constexpr std::size_t READ_BYTES_MIN = 16384;
    while (true) {
        ByteReader reader(ByteSpan(received_).first(received_bytes_));
        ByteReader frame(reader.bytes(reader.u32()));
        if (!reader.failed()) {
            (void)frame.u32();  // correlation id
            const ByteSpan rest = frame.rest();
            ByteVector body(rest.begin(), rest.end());
            received_bytes_ = reader.remaining();
            std::ranges::copy(reader.rest(), received_.begin());
            return body;
        }
        received_.resize(std::max(received_.size(), received_bytes_ + READ_BYTES_MIN));
        const std::size_t count = MORTAR_TRY(
            conn_->read(fiber, MutableByteSpan(received_).subspan(received_bytes_), deadline));
        if (count == 0) return make_error(ErrorCode::CONNECTION_CLOSED);
        received_bytes_ += count;
    }
}

}  // namespace mortar::sim
