// Reads and writes the settings in which a topic keeps its state as a mirror, and the record of its promotion. Pure.
#pragma once

#include "core/base/cleanup_policy.h"
#include "core/wire/import_ops.h"

namespace mortar {

// Empty if it is not set.
std::string text_setting(const TopicSettings& settings, std::string_view name);

// The ends are left out if they would take too much of the room for settings. Their sum never is.
void record_promotion(TopicSettings& settings, const std::string& source,
                      std::span<const std::uint64_t> ends, bool is_rehearsal);
wire::Promotion recorded_promotion(const TopicSettings& settings);

}  // namespace mortar
