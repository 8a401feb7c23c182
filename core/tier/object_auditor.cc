#include "core/tier/object_auditor.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/tier/object_lookup.h"

namespace mortar {

void ObjectAuditor::run(Fiber& fiber) {
    const TierOptions& options = parts_.options();
    std::optional<Object> missing;
    for (Duration pause = options.interval; parts_.pause(fiber, pause).ok();) {
        if (!ownership_.may_upload()) {
            pause = options.interval;
            continue;
        }
        pause = options.ownership_interval;
        if (missing) {
            const Result<bool> is_still_missing = is_missing(fiber, *missing);
            if (!is_still_missing.ok() || *is_still_missing) continue;
        }
        Result<std::optional<Object>> found = find_missing(fiber);
        if (!found.ok()) continue;
        missing = std::move(*found);
        report(missing);
        if (missing) confirmer_.doubt(missing->key);
        if (!missing) pause = options.sweep_interval;
    }
}

Result<std::optional<ObjectAuditor::Object>> ObjectAuditor::find_missing(Fiber& fiber) {
    for (const TopicId topic_id : std::set<TopicId>(parts_.node.topics())) {
        const Topic* topic = parts_.catalog().find_topic(topic_id);
        const std::uint16_t count = topic == nullptr ? 0 : topic->partition_count;
        for (std::uint16_t i = 0; i < count; ++i) {
            std::optional<Object> missing =
                MORTAR_TRY(find_missing(fiber, {topic_id, PartitionIndex(i)}));
            if (missing) return missing;
            parts_.env.scheduler.yield_if_due(fiber);
        }
    }
    return std::optional<Object>();
}

Result<std::optional<ObjectAuditor::Object>> ObjectAuditor::find_missing(Fiber& fiber,
                                                                         PartitionKey key) {
    ListingCursor listing(parts_);
    const PartitionTier* state = find_state(key);
    const Sequence end = state == nullptr ? Sequence(0) : state->index_last;
    for (Sequence after; state != nullptr; state = find_state(key)) {
        after = std::max(after, state->index_expired);
        if (after >= end) break;
        const PartitionKey index{parts_.catalog().find_topic(key.topic_id)->tier.index_topic,
                                 key.partition};
        const Result<std::vector<IndexRecord>> records =
            read_index_records(fiber, parts_.partitions, index, after, end);
        if (records.is(ErrorCode::CANCELLED)) return records.error();
        // An index that cannot be read is reported like any other log.
        if (!records.ok()) break;
        for (const IndexRecord& record : *records) {
            if (record.name.empty()) continue;
            const Object object{key, record};
            const auto check = [&]() -> Result<bool> {
                if (MORTAR_TRY(listing.contains(fiber, record.name))) return false;
                return is_missing(fiber, object);
            };
            if (MORTAR_TRY(ask_until_answered(fiber, parts_, check))) return std::optional(object);
        }
        after = records->back().place;
    }
    return std::optional<Object>();
}

Result<bool> ObjectAuditor::is_missing(Fiber& fiber, const Object& object) {
    if (MORTAR_TRY(has_object(fiber, parts_, object.record.name))) return false;
    const PartitionTier* state = find_state(object.key);
    return state != nullptr && object.record.place > state->index_expired;
}

const PartitionTier* ObjectAuditor::find_state(PartitionKey key) const {
    const Topic* topic = parts_.catalog().find_topic(key.topic_id);
    if (topic == nullptr || key.partition.value >= topic->tier.partitions.size() ||
        tier_policy(topic->settings).drops_objects)
        return nullptr;
    return &topic->tier.partitions[key.partition.value];
}

void ObjectAuditor::report(const std::optional<Object>& missing) {
    ++parts_.stats.audit_count;
    parts_.stats.missing_object.clear();
    if (!missing) return;
    MORTAR_SOMETIMES(true, "object storage: an audit finds a missing object");
    parts_.stats.missing_object = parts_.store().location() + " lacks the object " +
                                  missing->record.name +
                                  " and perhaps others; if this store is a copy, copy the rest "
                                  "before the original is deleted";
    parts_.env.log.error("object_missing", {{"reason", parts_.stats.missing_object}});
}

}  // namespace mortar
