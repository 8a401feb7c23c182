// The settings in which a promoted mirror records where its partitions ended at the promotion. Pure.
#pragma once

#include "core/base/ids.h"
#include "core/base/topic_settings.h"

namespace mortar {

// They begin with SETTING_MIRROR_PROMOTED, so change_settings keeps them. A topic with very many partitions has only the sum.
inline constexpr const char* SETTING_PROMOTED_ENDS = "mirror.promoted.ends";
inline constexpr const char* SETTING_PROMOTED_END_SUM = "mirror.promoted.end.sum";

// Whether the topic is a promoted mirror, and this partition, which ends with `last`, has had no record since.
// `otherwise` is the answer if only the sum is recorded, and that cannot tell.
bool ends_at_promotion(const TopicSettings& settings, PartitionIndex partition, Sequence last,
                       bool otherwise);

}  // namespace mortar
