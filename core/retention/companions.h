// The leader's care for the companions of compacted topics (core/meta/topic_compaction.h).
#pragma once

#include "core/meta/metadata_log.h"

namespace mortar {

// Creates the topic's companion, or gives it the topic's partition count, if that is needed. Its logs may still be opening.
// Errors: UNKNOWN_TOPIC, and those of MetadataLog::propose.
Result<TopicId> ensure_companion(Fiber& fiber, MetadataLog& metadata, TopicId source_id);

}  // namespace mortar
