// Draws topic and group settings from the broker's own definitions, so that a new setting meets random faults without further work.
#pragma once

#include "core/base/group_kind.h"
#include "core/base/topic_settings.h"
#include "core/env/rng.h"
#include "sim/base/kafka_codec.h"
#include "sim/base/params.h"

namespace mortar::sim {

// About half of all settings, or none unless the parameter topic_settings is on. They refuse no record of the built-in workload.
// They leave retention and the rules of compaction to the caller, because other parameters draw those.
std::vector<kafka_wire::ConfigChange> draw_topic_settings(const Params& params, Rng& rng);
// About half of all settings of that kind of group. Those of Kafka groups need kafka_wide_group_bounds.
// They leave a group's mode and its dead-letter topic to the caller, and give no job a time limit that it could reach.
TopicSettings draw_group_settings(GroupKind kind, Rng& rng);

}  // namespace mortar::sim
