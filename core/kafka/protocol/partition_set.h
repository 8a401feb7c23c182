// Sets of partitions, and their forms in the messages of groups. Each conversion leaves out what the catalog does not have.
#pragma once

#include <set>

#include "core/kafka/protocol/messages/modern_groups.h"
#include "core/meta/catalog.h"

namespace mortar::kafka {

using PartitionSet = std::set<PartitionKey>;

// The id by which Kafka clients know a topic.
Uuid uuid_of(TopicId topic_id, MutationId created_by, IdSalt salt);
inline Uuid uuid_of(const Topic& topic) {
    return uuid_of(topic.topic_id, topic.created_by, topic.id_salt);
}
// Null if no topic has this id.
const Topic* topic_with_uuid(const Uuid& id, const Catalog& catalog);
// Null if no topic has this Kafka name.
const Topic* topic_named(std::string_view name, const Catalog& catalog);

// Each topic is given by its name, or else by its id.
PartitionSet to_partition_set(const std::vector<TopicOf<std::int32_t>>& topics,
                              const Catalog& catalog);
// In the order of the names.
PartitionsByTopic to_topic_list(const PartitionSet& partitions, const Catalog& catalog);

}  // namespace mortar::kafka
