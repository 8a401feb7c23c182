// GET /kafka/groups: the Kafka consumer groups as JSON (docs/metrics.md). They are not in /stats, whose readers expect a group to have
// an id, one topic and a name that no other group has.
// Errors:   CANCELLED.
// Suspends: answer_kafka_groups.
#pragma once

#include "core/admin/admin_gate.h"
#include "core/admin/stats.h"
#include "core/service/group_directory.h"

namespace mortar {

inline constexpr std::string_view KAFKA_GROUPS_PATH = "/kafka/groups";

// For a request that the gate has admitted. groups is null without a Kafka listener.
Result<HttpAnswer> answer_kafka_groups(Fiber& fiber, const AdminState& state, const AdminGate& gate,
                                       const GroupDirectory* groups, const HttpRequest& request,
                                       const HttpTarget& target);

}  // namespace mortar
