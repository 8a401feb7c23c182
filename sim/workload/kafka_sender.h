// KafkaSender holds the batches of one simulated Kafka producer, and follows the rules of librdkafka or of the Java client for
// pipelining, retries and epochs. Its settings are fixed for its lifetime. Its owner does the I/O.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "sim/base/kafka_codec.h"
#include "sim/image/kafka_batch.h"

namespace mortar::sim {

class KafkaSender {
  public:
    using Partition = std::pair<std::string, std::int32_t>;  // topic and index
    enum class Library : std::uint8_t { LIBRDKAFKA, JAVA };
    struct Settings {
        Library library = Library::LIBRDKAFKA;
        bool is_idempotent = true;
        std::int16_t acks = -1;
        std::int32_t timeout_ms = 30'000;
    };
    struct Outcome {
        Partition partition;
        kafka_wire::Code error = kafka_wire::NO_ERROR;
        std::int64_t end_offset = 0;  // without an error
        bool is_fatal = false;        // the application has lost its producer, or records
    };

    explicit KafkaSender(const Settings& settings) : settings_(settings) {}

    const Settings& settings() const { return settings_; }
    bool needs_id() const { return settings_.is_idempotent && producer_id_ < 0; }
    void set_id(std::int64_t producer_id) { producer_id_ = producer_id; }

    void enqueue(const Partition& partition, std::vector<kafka_wire::Record> records,
                 kafka_wire::Codec codec = kafka_wire::Codec::NONE);
    std::size_t queued_count(const Partition& partition) const;
    bool is_idle() const;

    // Nothing if no batch may be sent now.
    std::optional<kafka_wire::ProduceRequest> next_request();
    std::vector<Outcome> on_response(const kafka_wire::ProduceResponse& response);
    void on_disconnected();
    // As after the delivery timeout: drops all batches and raises the epoch. No request is in flight.
    void give_up();

  private:
    struct Queued {
        kafka_wire::Batch batch;
        bool was_sent = false;
        bool is_in_flight = false;
    };
    struct Queue {
        std::deque<std::shared_ptr<Queued>> batches;  // that are not acknowledged
        std::int32_t next_sequence = 0;
        bool is_draining = false;  // after an error, until none is in flight
    };
    using Request = std::vector<std::pair<Partition, std::shared_ptr<Queued>>>;

    std::shared_ptr<Queued> next_to_send(Queue& queue) const;
    bool can_retry(Queue& queue, const Queued& failed, kafka_wire::Code error);
    void number(Queue& queue, kafka_wire::Batch& batch) const;
    void raise_epoch();

    Settings settings_;
    std::int64_t producer_id_ = -1;
    std::int16_t producer_epoch_ = 0;
    bool owes_new_epoch_ = false;
    std::map<Partition, Queue> queues_;
    std::deque<Request> in_flight_;
};

}  // namespace mortar::sim
