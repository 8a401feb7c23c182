// Draws topic settings from the broker's own definitions, so that a new setting meets random faults without further work.
#pragma once

#include "core/env/rng.h"
#include "sim/base/kafka_topic_messages.h"
#include "sim/base/params.h"

namespace mortar::sim {

// About half of all settings, or none unless the parameter topic_settings is on. They refuse no record of the built-in workload.
// They leave retention and the rules of compaction to the caller, because other parameters draw those.
std::vector<kafka_wire::Setting> draw_topic_settings(const Params& params, Rng& rng);

}  // namespace mortar::sim
