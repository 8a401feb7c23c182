// driver: one broker's client protocol, behind the operations that the generator needs. The generator decides what is
//         published when and where, and takes every time; a driver only encodes and decodes.
// Shape:    a producer is what one client object of that broker would be. There is one consumer, for all partitions.
// Errors:   those of Network; MALFORMED_PAYLOAD; a refusal with the broker's words. A driver does not follow a change of
//           leader, because the figures of such a run would not be comparable.
#pragma once

#include <memory>

#include "tools/programs/bench/versus/message.h"
#include "tools/programs/bench/versus/network.h"

namespace mortar::bench::versus {

// Messages that the consumer may hold unacknowledged, where the protocol counts them. It is the default of NATS.
inline constexpr std::uint16_t CONSUMER_WINDOW = 1000;

struct Target {
    std::vector<std::string> addresses;  // of all nodes; the topic has a replica on each
    std::string topic;
    std::uint16_t partitions = 1;
    ByteVector filler;  // see append_value
};

class Listener {
  public:
    virtual ~Listener() = default;
    virtual void on_acknowledged(std::size_t producer, const Message& message) = 0;
    virtual void on_delivered(ByteSpan value) = 0;
    virtual void on_resent() = 0;
};

enum class StartAt : std::uint8_t { FIRST, END };

class Driver {
  public:
    virtual ~Driver() = default;

    // Creates the topic if it is absent, and finds its leaders. It fails until they are ready, and may be called again.
    // The caller closes the connections that it made.
    virtual Result<void> find_leaders() = 0;
    virtual Result<void> drop_topic() = 0;
    // Producers are numbered from 0.
    virtual Result<void> add_producer() = 0;
    // Where the broker remembers the position, a later consumer of the topic continues there instead.
    virtual Result<void> add_consumer(StartAt start) = 0;

    virtual void publish(std::size_t producer, const Message& message) = 0;
    // Before each exchange: encodes what may leave now.
    virtual void write() = 0;
    // After each exchange.
    virtual Result<void> read(Listener& listener) = 0;
};

// Both arguments must outlive the driver.
std::unique_ptr<Driver> make_mortarmq_driver(Network& network, const Target& target);
std::unique_ptr<Driver> make_nats_driver(Network& network, const Target& target);
std::unique_ptr<Driver> make_kafka_driver(Network& network, const Target& target);

}  // namespace mortar::bench::versus
