#include "core/tier/outdated_store_check.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/cold/object_index.h"
#include "core/tier/object_lookup.h"
#include "core/tier/object_names.h"

namespace mortar {

Result<void> OutdatedStoreCheck::run(Fiber& fiber, const std::vector<ObjectOwner>& directories) {
    // Unlike the node's list of topics, this one is complete from the beginning of a term.
    std::set<TopicId> sources;
    for (const TopicId index_id : parts_.catalog().index_topics())
        sources.insert(parts_.catalog().find_topic(index_id)->tier.index_of);
    for (const TopicId topic_id : sources) {
        const Topic* topic = parts_.catalog().find_topic(topic_id);
        const std::uint16_t count = topic == nullptr ? 0 : topic->partition_count;
        for (std::uint16_t i = 0; i < count; ++i) {
            const PartitionKey key{topic_id, PartitionIndex(i)};
            if (key < next_) continue;
            next_ = key;
            MORTAR_TRY(check(fiber, key, directories));
            parts_.env.scheduler.yield_if_due(fiber);
        }
    }
    reset();
    return parts_.check_running();
}

void OutdatedStoreCheck::reset() {
    next_ = {};
    finding_.clear();
}

Result<void> OutdatedStoreCheck::check(Fiber& fiber, PartitionKey key,
                                       const std::vector<ObjectOwner>& directories) {
    MORTAR_TRY(parts_.check_running());
    const Sequence last = last_cold(key);
    const IndexPlace place = index_place_of(parts_.catalog(), key);
    // An index that cannot be read is reported like any other log.
    if (last == Sequence(0) || parts_.find_readable(place.log) == nullptr) return {};
    ObjectIndex index(parts_.partitions);
    const ObjectIndex::Found found = MORTAR_TRY(index.by_sequence(fiber, place, last));
    if (!found) return {};
    const std::string& name = found->entry->name;
    // The cluster from which this one was restored deletes its objects as usual.
    const std::optional<ObjectName> parsed = ObjectName::parse(name);
    if (!parsed || std::ranges::count(directories, parsed->owner) == 0) return {};
    if (MORTAR_TRY(has_object(fiber, parts_, name)) || last_cold(key) != last) return {};
    MORTAR_SOMETIMES(true, "object storage: the store is an outdated copy");
    const std::string finding =
        parts_.store().location() + " lacks the cluster's latest claim and the object " + name +
        ", so it is an outdated copy, or an earlier leader has used another copy; nothing is "
        "uploaded and nothing leaves the disks until you correct object_store on every node, "
        "copy the rest, or accept the loss with mortarmq cluster adopt-objects";
    if (std::exchange(finding_, finding) != finding)
        parts_.env.log.error("object_store_outdated", {{"reason", finding}});
    return make_error(ErrorCode::OBJECT_MISSING, finding);
}

Sequence OutdatedStoreCheck::last_cold(PartitionKey key) const {
    const Topic* topic = parts_.catalog().find_topic(key.topic_id);
    if (topic == nullptr || tier_policy(topic->settings).drops_objects) return Sequence(0);
    const Sequence last = topic->tier.local_after(key.partition.value);
    return last > topic->retention.trimmed_through(key.partition.value) ? last : Sequence(0);
}

}  // namespace mortar
