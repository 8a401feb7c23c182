// The steady clients that use the C++ library.
#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/availability/steady_client.h"

namespace mortar::sim {
namespace {

class SteadyNativeProducer final : public SteadyClient {
  public:
    SteadyNativeProducer(SimNode& node, Traffic& traffic, const client::LinkOptions& link)
        : node_(node), traffic_(traffic), producer_(client::client_env(node.env()), link) {}

    Result<void> run(Fiber& fiber) override {
        producer_.start();
        for (std::size_t sent_count = 0; outcome_.ok();) {
            traffic_.advance_to(node_.world().now());
            if (sent_count < traffic_.offered_count()) {
                MORTAR_TRY(send(fiber, sent_count++));
            } else {
                MORTAR_TRY(node_.scheduler().sleep_until(fiber, next_offer_on(node_, traffic_)));
            }
        }
        return outcome_;
    }

  private:
    Result<void> send(Fiber& fiber, std::size_t number) {
        const auto on_result = [this, number](const Result<client::Published>& result) {
            if (!outcome_.ok()) return;
            outcome_ = result.ok() ? traffic_.on_acknowledged(number, result->sequence.value - 1)
                                   : result.error();
        };
        return producer_.publish_async(fiber, traffic_.plan().topic, {}, traffic_.value_of(number),
                                       on_result);
    }

    SimNode& node_;
    Traffic& traffic_;
    client::Producer producer_;
    Result<void> outcome_;
};

class SteadyNativeConsumer final : public SteadyClient {
  public:
    SteadyNativeConsumer(SimNode& node, Traffic& traffic, const client::LinkOptions& link)
        : node_(node),
          traffic_(traffic),
          consumer_(client::client_env(node.env()), link, options_for(traffic)) {}

    Result<void> run(Fiber& fiber) override {
        consumer_.start();
        while (true) {
            client::Message last = MORTAR_TRY(receive(fiber, NEVER));
            while (true) {
                Result<client::Message> next = receive(fiber, node_.clock().now());
                if (next.is(ErrorCode::TIMED_OUT)) break;
                consumer_.ack(std::exchange(last, MORTAR_TRY(std::move(next))));
            }
            // After a failure, the library settles the message again by itself.
            if (consumer_.ack_and_wait(fiber, last).ok()) traffic_.on_settled();
        }
    }

  private:
    static client::ConsumerOptions options_for(const Traffic& traffic) {
        client::ConsumerOptions options;
        options.topic = options.group = traffic.plan().topic;
        options.credit_bytes = STEADY_BATCH_BYTES;
        return options;
    }

    Result<client::Message> receive(Fiber& fiber, MonoTime deadline) {
        client::Message message = MORTAR_TRY(consumer_.next(fiber, deadline));
        MORTAR_TRY(traffic_.on_received(message.sequence.value - 1, message.value));
        return message;
    }

    SimNode& node_;
    Traffic& traffic_;
    client::Consumer consumer_;
};

}  // namespace

std::unique_ptr<SteadyClient> make_steady_native_producer(SimNode& node, Traffic& traffic,
                                                          const client::LinkOptions& link) {
    return std::make_unique<SteadyNativeProducer>(node, traffic, link);
}

std::unique_ptr<SteadyClient> make_steady_native_consumer(SimNode& node, Traffic& traffic,
                                                          const client::LinkOptions& link) {
    return std::make_unique<SteadyNativeConsumer>(node, traffic, link);
}

}  // namespace mortar::sim
