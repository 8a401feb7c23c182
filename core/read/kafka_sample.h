// Tells from a sample whether a topic holds Kafka records, so that tools can use Kafka's terms for it. No log keeps that fact.
// Shape:    it reads the oldest and the newest stored records of each partition that has any, and decodes no batch. A partition
//           that cannot be read counts as having none.
// Errors:   those of TopicView::all_partitions; CANCELLED.
// Suspends: has_kafka_records.
#pragma once

#include "core/read/topic_reader.h"

namespace mortar {

Result<bool> has_kafka_records(Fiber& fiber, TopicReader& reader, TopicId topic_id);

}  // namespace mortar
