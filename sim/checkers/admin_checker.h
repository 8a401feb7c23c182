// 51: an administrative request gets OK only when its effect is in the catalog and durable on a majority. Every broker, in every
// life, has the same catalog after the same mutation, so that no snapshot loses such an effect.
#pragma once

#include "sim/base/broker_node.h"
#include "sim/base/checker.h"

namespace mortar::sim {

std::unique_ptr<Checker> make_admin_checker(const std::vector<std::unique_ptr<BrokerNode>>& brokers,
                                            const WorldView& world, Violations& violations);

}  // namespace mortar::sim
