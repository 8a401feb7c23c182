// A SteadyClient is the producer or the consumer of one Traffic. It behaves well and never gives up, so any pause is the
// cluster's doing. Its buffers are scaled down like the links of the trials.
#pragma once

#include <memory>

#include "core/client/link.h"
#include "io-sim/node.h"
#include "sim/availability/traffic.h"

namespace mortar::sim {

// The size of a Kafka batch or fetch, and a native consumer's credit.
inline constexpr std::uint32_t STEADY_BATCH_BYTES = 64u << 10;

class SteadyClient {
  public:
    SteadyClient() = default;
    virtual ~SteadyClient() = default;
    SteadyClient(const SteadyClient&) = delete;
    SteadyClient& operator=(const SteadyClient&) = delete;

    // Returns only with an error that no fault explains. Kill the node before destroying the client.
    virtual Result<void> run(Fiber& fiber) = 0;
};

// By the clock of this node.
inline MonoTime next_offer_on(SimNode& node, const Traffic& traffic) {
    return traffic.next_offer_at() == NEVER ? NEVER
                                            : node.clock().from_true(traffic.next_offer_at());
}

std::unique_ptr<SteadyClient> make_steady_native_producer(SimNode& node, Traffic& traffic,
                                                          const client::LinkOptions& link);
std::unique_ptr<SteadyClient> make_steady_native_consumer(SimNode& node, Traffic& traffic,
                                                          const client::LinkOptions& link);
std::unique_ptr<SteadyClient> make_steady_kafka_producer(SimNode& node, Traffic& traffic,
                                                         std::size_t broker_count);
std::unique_ptr<SteadyClient> make_steady_kafka_consumer(SimNode& node, Traffic& traffic,
                                                         std::size_t broker_count);

}  // namespace mortar::sim
