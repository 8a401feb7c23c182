#include "core/kafka/protocol/partition_set.h"

#include <algorithm>

#include "core/kafka/protocol/topic_names.h"

namespace mortar::kafka {

const Topic* topic_with_uuid(const Uuid& id, const Catalog& catalog) {
    const Topic* topic = catalog.find_topic(TopicId(load_be<std::uint32_t>(&id[4])));
    return topic != nullptr && uuid_of(*topic) == id ? topic : nullptr;
}

// librdkafka accepts a lower partition count only with a new id, and franz-go stops at one. So the id depends on committed
// metadata alone, and not on the cluster id, which a blank node lacks and a restore changes.
Uuid uuid_of(TopicId topic_id, MutationId created_by, IdSalt salt) {
    Uuid id{std::byte{1}};  // Kafka reserves the lowest ids
    store_be(&id[4], std::uint32_t{topic_id.value});
    store_be(&id[8], std::uint64_t{created_by.value ^ salt});
    return id;
}

const Topic* topic_named(std::string_view name, const Catalog& catalog) {
    return catalog.find_topic(native_topic_name(name).value_or(""));
}

PartitionSet to_partition_set(const std::vector<TopicOf<std::int32_t>>& topics,
                              const Catalog& catalog) {
    PartitionSet partitions;
    for (const auto& [name, indexes, id] : topics) {
        const Topic* topic =
            name.empty() ? topic_with_uuid(id, catalog) : topic_named(name, catalog);
        if (topic == nullptr) continue;
        for (const std::int32_t index : indexes) {
            if (index >= 0 && index < topic->partition_count)
                partitions.insert(
                    {topic->topic_id, PartitionIndex(static_cast<std::uint16_t>(index))});
        }
    }
    return partitions;
}

PartitionsByTopic to_topic_list(const PartitionSet& partitions, const Catalog& catalog) {
    PartitionsByTopic topics;
    for (const PartitionKey key : partitions) {
        const Topic* topic = catalog.find_topic(key.topic_id);
        if (topic == nullptr) continue;
        const Uuid id = uuid_of(*topic);
        if (topics.empty() || topics.back().id != id)
            topics.push_back({kafka_topic_name(topic->name).value_or(topic->name), {}, id});
        topics.back().partitions.push_back(key.partition.value);
    }
    std::ranges::sort(topics, {}, &TopicResult<std::int32_t>::name);
    return topics;
}

}  // namespace mortar::kafka
