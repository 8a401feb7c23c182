#include "sim/workload/kafka_feed.h"

#include "core/wire/due_time.h"
#include "sim/workload/transaction_producer.h"

namespace mortar::sim {
namespace {

class FeedProducer final : public TransactionalProducer {
  public:
    FeedProducer(RunState& state, const std::string& name, KafkaFeed feed)
        : TransactionalProducer(state, name, nullptr), feed_(std::move(feed)) {}

  private:
    Result<void> run(Fiber& fiber) override {
        while (feed_.partition_count() == 0)
            MORTAR_TRY(sleep(fiber, milliseconds(200)));
        restart_as(node_.name());
        while (faults_on()) {
            const Result<void> sent =
                feed_.begins_with_abort || rng_.one_in(2) ? transact(fiber) : send_batch(fiber);
            if (!sent.is(FENCED)) MORTAR_TRY(sent);
            if (sent.is(FENCED)) restart_as(node_.name());
            if (sent.is(FENCED) || has_abandoned_request_) has_epoch_ = false;
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 2'500))));
        }
        // A new epoch ends what is open, and keeps out what an abandoned connection still carries.
        for (Result<void> fenced = make_error(FENCED); !fenced.ok();) {
            if (!fenced.is(FENCED)) return fenced;
            restart_as(node_.name());
            fenced = initialize(fiber);
        }
        disconnect();
        feed_.on_done();
        return {};
    }

    std::int32_t draw_partition() {
        return static_cast<std::int32_t>(rng_.below(feed_.partition_count()));
    }

    std::vector<kafka_wire::Record> draw_records() {
        std::vector<kafka_wire::Record> records;
        for (std::int64_t left = rng_.between(1, 9); left > 0; --left) {
            KafkaFeed::Message message = feed_.draw_message(rng_, node_.clock());
            records.push_back(make_record(std::move(message.key), std::move(message.value)));
            if (message.due) records.back().headers.emplace_back(wire::DUE_HEADER, message.due);
        }
        return records;
    }

    Result<void> transact(Fiber& fiber) {
        if (!std::exchange(has_epoch_, true)) MORTAR_TRY(initialize(fiber));
        do {
            const Outputs outputs{{{feed_.topic, draw_partition()}, draw_records()}};
            const kafka_wire::ProduceRequest request = MORTAR_TRY(prepare(fiber, outputs));
            MORTAR_TRY(produce(fiber, request));
            if (std::exchange(feed_.begins_with_abort, false)) return end(fiber, false);
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, rng_.one_in(4) ? 2'000 : 100))));
        } while (rng_.one_in(3));
        return end(fiber, !rng_.one_in(3));
    }

    // Each batch has a producer id of its own, so it is stored once.
    Result<void> send_batch(Fiber& fiber) {
        kafka_wire::Batch batch{-1, 0, 0, draw_records(),
                                static_cast<kafka_wire::Codec>(rng_.between(0, 4))};
        const auto get_id = [&]() -> Result<kafka_wire::Code> {
            const auto given = MORTAR_TRY(leader_.call(
                fiber, kafka_wire::InitProducerIdRequest{.transaction_timeout_ms = INT32_MAX}));
            batch.producer_id = given.producer_id;
            return given.code;
        };
        const kafka_wire::Code init_error = MORTAR_TRY(ask(fiber, "get a producer id", get_id));
        MORTAR_TRY(check("InitProducerId", init_error));
        kafka_wire::ProduceRequest request{.acks = -1, .timeout_ms = 3'000};
        kafka_wire::add_partition(request.topics, feed_.topic,
                                  {draw_partition(), kafka_wire::encode_batch(batch)});
        const auto send = [&]() -> Result<kafka_wire::Code> {
            return kafka_wire::first_error_in(MORTAR_TRY(leader_.call(fiber, request)));
        };
        const kafka_wire::Code error = MORTAR_TRY(ask(fiber, "produce a batch", send));
        return check("Produce", error);
    }

    KafkaFeed feed_;
    bool has_epoch_ = false;
};

}  // namespace

std::unique_ptr<Episode> make_kafka_feed(RunState& state, const std::string& name, KafkaFeed feed) {
    return std::make_unique<FeedProducer>(state, name, std::move(feed));
}

}  // namespace mortar::sim
