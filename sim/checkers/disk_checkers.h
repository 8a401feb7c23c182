// The checkers that judge the disk operations of brokers: 40 to 43, and 46.
#pragma once

#include <memory>

#include "sim/base/broker_node.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class DiskChecker : public Checker {
  public:
    using Checker::Checker;
    // After the operation. The first of a broker's life is its LOCK.
    virtual void on_disk(BrokerNode& broker, const DiskOperation& done) = 0;
};

std::unique_ptr<DiskChecker> make_corruption_checker(Violations& violations);
// It also gives a broker's disk its 4 KiB sectors.
std::unique_ptr<DiskChecker> make_block_checker(const Params& params, Violations& violations);
std::unique_ptr<DiskChecker> make_order_checker(const WorldView& world, Violations& violations);
std::unique_ptr<DiskChecker> make_mark_checker(Violations& violations);
std::unique_ptr<DiskChecker> make_snapshot_checker(Violations& violations);

}  // namespace mortar::sim
