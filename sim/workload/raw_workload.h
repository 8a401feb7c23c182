// raw_workload: a topic of its own for the raw consumers, which lives until the faults end and is deleted under their hands.
#pragma once

#include "core/client/link.h"
#include "io-sim/node.h"
#include "sim/base/params.h"
#include "sim/workload/raw_consumer.h"

namespace mortar::sim {

class RawWorkload {
  public:
    RawWorkload(SimWorld& world, const Params& params, MonoTime faults_end);
    ~RawWorkload();
    RawWorkload(const RawWorkload&) = delete;
    RawWorkload& operator=(const RawWorkload&) = delete;

    // on_failure: the topic could not be created or deleted.
    void start(const client::LinkOptions& link, std::function<void(std::string)> on_failure);
    bool is_done() const { return topic_.is_over; }

  private:
    Result<void> keep_topic(Fiber& fiber);
    void run_consumer(Fiber& fiber);

    const Params& params_;
    SimNode& node_;
    MonoTime faults_end_;
    RawTopic topic_;
    std::unique_ptr<client::Link> link_;
};

}  // namespace mortar::sim
