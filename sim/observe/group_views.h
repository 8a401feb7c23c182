// group_views: what a run reads of the groups of the broker that leads, between two steps.
// Owns:     nothing. The broker must be in office.
// Source:   design 6 (checkers 5, 11 and 13).
#pragma once

#include <string>
#include <vector>

#include "core/broker.h"
#include "sim/base/checker.h"

namespace mortar::sim {

// Without those whose first SUB is still at work.
std::vector<GroupView> group_views(Broker& broker, const ReplicaView& office);
// All that was appended is committed, and settled by every group.
bool is_drained(Broker& broker);
// A new log of the ledger was started, and the old one is not deleted yet.
bool is_ledger_moving(Broker& broker);
// For a violation: where each group stands, and the first message that one of them has not settled.
std::string describe_groups(Broker& broker);
Subject first_unsettled(Broker& broker);

}  // namespace mortar::sim
