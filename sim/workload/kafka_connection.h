// kafka_connection: an authenticated connection of a simulated Kafka client. It draws its version of each API once.
// Errors:   those of Conn; CONNECTION_CLOSED when the broker has closed; MALFORMED_PAYLOAD for a response that does not decode.
//           After any but TIMED_OUT of receive it must be closed.
// Suspends: all that take Fiber&.
#pragma once

#include <map>
#include <memory>

#include "core/env/rng.h"
#include "io-sim/node.h"
#include "sim/base/broker_node.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

class KafkaConnection {
  public:
    // How long a client waits for a response, beyond what the request asks the broker to wait.
    static constexpr Duration REQUEST_TIMEOUT = seconds(4);

    KafkaConnection(SimNode& node, Rng& rng) : node_(node), rng_(rng) {}

    // AUTH_FAILED if the broker refuses the token.
    Result<void> open(Fiber& fiber, const std::string& address,
                      const std::string& token = CLIENT_TOKEN);
    // For a caller that logs in by itself.
    Result<void> connect(Fiber& fiber, const std::string& address);
    bool is_open() const { return conn_ != nullptr; }
    // Of the latest connection.
    const std::string& address() const { return address_; }
    void close() { conn_.reset(); }
    // A static member needs the versions that have an instance id.
    void use_newest_versions() { uses_newest_ = true; }
    // Without any, it keeps to the versions that name topics.
    kafka_wire::TopicIds& topic_ids() { return topic_ids_; }
    std::int16_t version_of(kafka_wire::Api api);
    // In place of the one that it has. No response may be outstanding.
    void draw_version(kafka_wire::Api api, int oldest, int newest) {
        versions_[api.key] = static_cast<std::int16_t>(rng_.between(oldest, newest));
    }

    template <class Request>
    Result<void> send(Fiber& fiber, Request request) {
        return write(
            fiber, kafka_wire::API_OF<Request>.key, version_of(kafka_wire::API_OF<Request>),
            kafka_wire::encode(std::move(request), encoding_of(kafka_wire::API_OF<Request>)));
    }
    // The next response, which the tap has checked to be in turn.
    template <class Request>
    Result<kafka_wire::ResponseTo<Request>> receive(Fiber& fiber, MonoTime deadline) {
        const ByteVector body = MORTAR_TRY(read_body(fiber, deadline));
        auto response = kafka_wire::decode<kafka_wire::ResponseTo<Request>>(
            body, encoding_of(kafka_wire::API_OF<Request>));
        if (response) return std::move(*response);
        return make_error(
            ErrorCode::MALFORMED_PAYLOAD,
            "the response to API key " + std::to_string(kafka_wire::API_OF<Request>.key));
    }
    template <class Request>
    Result<kafka_wire::ResponseTo<Request>> call(Fiber& fiber, Request request,
                                                 Duration wait = {}) {
        MORTAR_TRY(send(fiber, std::move(request)));
        return receive<Request>(fiber, node_.clock().now() + wait + REQUEST_TIMEOUT);
    }

    // For a caller that chooses versions and encodes by itself.
    Result<void> write(Fiber& fiber, std::int16_t key, std::int16_t version, ByteSpan body);
    Result<ByteVector> read_body(Fiber& fiber, MonoTime deadline);

  private:
    kafka_wire::Encoding encoding_of(kafka_wire::Api api) {
        return api.encoding(version_of(api), topic_ids_);
    }

    SimNode& node_;
    Rng& rng_;
    std::unique_ptr<Conn> conn_;
    std::string address_;
    std::map<std::int16_t, std::int16_t> versions_;  // by API key
    kafka_wire::TopicIds topic_ids_;
    bool uses_newest_ = false;
    std::int32_t last_correlation_id_ = 0;
    ByteVector received_;
    std::size_t received_bytes_ = 0;
};

}  // namespace mortar::sim
