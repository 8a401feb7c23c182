// OperatorWorkload raises the storage format, sets the retention of the main topics and their dead-letter topics, and purges them.
#pragma once

#include "core/client/admin.h"
#include "io-sim/node.h"
#include "sim/base/params.h"

namespace mortar::sim {

class OperatorWorkload {
  public:
    // upgrade_brokers installs the newest release on all of them.
    OperatorWorkload(SimWorld& world, const Params& params, MonoTime faults_end,
                     std::function<void()> upgrade_brokers);
    ~OperatorWorkload();
    OperatorWorkload(const OperatorWorkload&) = delete;
    OperatorWorkload& operator=(const OperatorWorkload&) = delete;

  private:
    Result<void> run(Fiber& fiber);
    Result<void> raise_format(Fiber& fiber);
    Result<void> manage_topic(Fiber& fiber, const std::string& topic);
    wire::Manage draw_mixed_request();
    Result<wire::ManageResult> send(Fiber& fiber, const std::string& topic,
                                    const wire::Manage& request);
    Result<void> pause(Fiber& fiber, Duration at_most);
    bool faults_on() const { return node_.world().now() < faults_end_; }

    const Params& params_;
    SimNode& node_;
    MonoTime faults_end_;
    std::function<void()> upgrade_brokers_;
    Rng rng_;
    std::unique_ptr<client::Link> link_;
};

}  // namespace mortar::sim
