// checked_producer: a producer of the client library whose calls and results all pass the producer checker.
#pragma once

#include "core/client/producer.h"
#include "sim/checkers/producer_checker.h"

namespace mortar::sim {

class CheckedProducer {
  public:
    struct Message {
        std::string topic;
        std::uint16_t partition_count = 1;
        std::string key;
        std::string value;  // unique in the run
        bool is_replay = false;
    };

    CheckedProducer(const Env& env, const client::LinkOptions& link,
                    const client::ProducerOptions& options, ProducerChecker& checker);

    void publish(Fiber& fiber, Message message);
    void flush(Fiber& fiber, MonoTime deadline);
    void close(Fiber& fiber);

  private:
    ProducerChecker& checker_;
    client::Producer producer_;
    ProducerChecker::Id id_;
};

}  // namespace mortar::sim
