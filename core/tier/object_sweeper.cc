#include "core/tier/object_sweeper.h"

#include <algorithm>

#include "core/backup/backup_source.h"
#include "core/base/hash.h"
#include "core/tier/backoff.h"
#include "core/tier/index_reading.h"

namespace mortar {
namespace {

constexpr std::size_t SWEPT_PAGE_COUNT = 1000;

std::uint32_t hash_of_name(std::string_view name) {
    return crc32c(as_byte_span(name));
}

}  // namespace

void ObjectSweeper::run(Fiber& fiber) {
    const TierOptions& options = parts_.options();
    // Apart from adoption_sweep_at_, because a sweep soon after an adoption still keeps what the removed lists need.
    MonoTime repeat_at;
    while (parts_.pause(fiber, options.interval).ok()) {
        if (!ownership_.may_delete()) continue;
        auto ripe_count = static_cast<std::size_t>(
            std::ranges::count_if(parts_.catalog().store().predecessors, [this](const auto& each) {
                return each.is_adopted && parts_.has_delay_passed(each.adopted_at_ms);
            }));
        if (ownership_.has_outlasted_delay()) ++ripe_count;
        const MonoTime now = parts_.env.clock.now();
        if (ripe_count <= std::exchange(ripe_count_, ripe_count) &&
            now < std::min(repeat_at, adoption_sweep_at_))
            continue;
        if (now >= adoption_sweep_at_) adoption_sweep_at_ = NEVER;
        has_skipped_ = false;
        const Result<void> swept = sweep_all(fiber);
        if (swept.is(ErrorCode::CANCELLED)) return;
        Duration pause = options.sweep_interval;
        if (swept.ok()) {
            ++parts_.stats.sweep_count;
            if (has_skipped_) pause = std::min(pause, options.ownership_interval * 10);
        } else {
            parts_.env.log.warn("objects_not_swept", {{"reason", swept.error().to_string()}});
            pause = std::min(pause, options.ownership_interval);
        }
        repeat_at = deadline_after(parts_.env.clock, pause);
    }
}

void ObjectSweeper::on_adopted() {
    adoption_sweep_at_ = deadline_after(parts_.env.clock, parts_.answer_time() * 2);
}

Result<LostObjects> ObjectSweeper::count_adoptable(Fiber& fiber) {
    MORTAR_TRY(ownership_.look(fiber));
    LostObjects lost;
    std::optional<Indexed> indexed;
    for (const ObjectOwner& directory : parts_.catalog().store().directories()) {
        for (ObjectPage page{{ListedObject()}, true}; page.has_more;) {
            page = MORTAR_TRY(list_next(fiber, directory, page));
            for (const ListedObject& object : page.objects) {
                parts_.env.scheduler.yield_if_due(fiber);
                const std::optional<ObjectName> name = ObjectName::parse(object.name);
                if (!name || (parts_.catalog().store().owns(directory) &&
                              !MORTAR_TRY(ownership_.is_needed(fiber, *name))))
                    continue;
                if (!indexed || indexed->key != name->key)
                    indexed = MORTAR_TRY(read_index(fiber, name->key));
                const Topic* topic = parts_.catalog().find_topic(name->key.topic_id);
                if (topic == nullptr || (indexed->is_known && !indexed->has(object.name)) ||
                    name->last <= topic->retention.trimmed_through(name->key.partition.value))
                    lost.add(name->first, name->last);
            }
        }
    }
    return lost;
}

// Later backups of a predecessor name objects that this cluster's index lacks, so those get the deletion delay too.
Result<void> ObjectSweeper::sweep_all(Fiber& fiber) {
    const StoreOwnership known = parts_.catalog().store();
    MORTAR_TRY(sweep(fiber, known.owner));
    for (const Predecessor& predecessor : known.predecessors) {
        if (!predecessor.is_adopted || !parts_.has_delay_passed(predecessor.adopted_at_ms))
            continue;
        const std::uint64_t kept_count = MORTAR_TRY(sweep(fiber, predecessor.owner));
        if (kept_count == 0) MORTAR_TRY(ownership_.forget(fiber, predecessor.owner));
    }
    return {};
}

Result<std::uint64_t> ObjectSweeper::sweep(Fiber& fiber, const ObjectOwner& directory) {
    std::uint64_t kept_count = 0;
    std::optional<Indexed> indexed;
    ObjectPage page{{ListedObject()}, true};
    while (page.has_more) {
        page = MORTAR_TRY(list_next(fiber, directory, page));
        std::vector<ObjectName> abandoned;
        for (const ListedObject& object : page.objects) {
            const std::optional<ObjectName> name = ObjectName::parse(object.name);
            if (!name) continue;
            if (!indexed || indexed->key != name->key)
                indexed = MORTAR_TRY(read_index(fiber, name->key));
            if (is_abandoned(*name, *indexed) && !indexed->has(object.name)) {
                abandoned.push_back(*name);
            } else {
                ++kept_count;
            }
            parts_.env.scheduler.yield_if_due(fiber);
        }
        if (!abandoned.empty()) kept_count += MORTAR_TRY(remove_unneeded(fiber, abandoned));
    }
    return kept_count;
}

// A large listing is not begun again for one request that fails.
Result<ObjectPage> ObjectSweeper::list_next(Fiber& fiber, const ObjectOwner& directory,
                                            const ObjectPage& page) {
    constexpr int LIST_ATTEMPT_COUNT = 5;
    StoreBackoff backoff;
    for (int attempt = 1;; ++attempt) {
        Result<ObjectPage> listed =
            parts_.store().list(fiber, data_directory(directory), page.objects.back().name,
                                SWEPT_PAGE_COUNT, parts_.node.request_deadline());
        if (!listed.is(ErrorCode::STORE_UNAVAILABLE) || attempt == LIST_ATTEMPT_COUNT)
            return listed;
        MORTAR_TRY(parts_.pause(fiber, backoff.next(parts_.options(), parts_.rng)));
    }
}

bool ObjectSweeper::Indexed::has(std::string_view name) const {
    return std::ranges::binary_search(hashes, hash_of_name(name));
}

Result<ObjectSweeper::Indexed> ObjectSweeper::read_index(Fiber& fiber, PartitionKey key) {
    MORTAR_TRY(parts_.check_running());
    Indexed indexed{key, true, serials_};
    const Topic* index = parts_.catalog().find_topic(index_name(key.topic_id));
    if (index == nullptr || key.partition.value >= index->partition_count) return indexed;
    const PartitionKey log_key{index->topic_id, key.partition};
    Sequence after = index->retention.trimmed_through(key.partition.value);
    // The ObjectDeleter goes in order, so it leaves the objects behind one that another list needs.
    if (const ExpiryBound* ripe = parts_.find_ripe_bound(*index))
        after = std::max(after, std::min(ripe->of(key.partition.value),
                                         parts_.backups.released_through(log_key)));
    Partition* log = parts_.find_readable(log_key);
    // A record that is not committed yet may still be.
    const Sequence end = log == nullptr ? Sequence(0) : log->end().last;
    const MonoTime deadline = deadline_after(parts_.env.clock, parts_.options().retry_delay_max);
    while (log != nullptr && log->readable_seq() < end) {
        const Result<void> woken = log->committed().wait(fiber, deadline);
        if (woken.is(ErrorCode::CANCELLED)) return woken.error();
        log = woken.ok() ? parts_.find_readable(log_key) : nullptr;
    }
    indexed.is_known = log != nullptr;
    while (indexed.is_known && after < end) {
        const Result<std::vector<IndexRecord>> objects =
            read_index_records(fiber, parts_.partitions, log_key, after, end);
        if (objects.is(ErrorCode::CANCELLED)) return objects.error();
        indexed.is_known = objects.ok();
        if (!objects.ok()) break;
        for (const IndexRecord& object : *objects)
            indexed.hashes.push_back(hash_of_name(object.name));
        after = objects->back().place;
    }
    std::ranges::sort(indexed.hashes);
    has_skipped_ = has_skipped_ || !indexed.is_known;
    MORTAR_TRY(parts_.check_running());
    return indexed;
}

bool ObjectSweeper::is_abandoned(const ObjectName& name, const Indexed& indexed) const {
    if (!indexed.is_known) return false;
    if (name.owner != parts_.catalog().store().owner) return true;
    // If this cluster was started from a copy of its disks, a later backup may still need them.
    if (name.leader_epoch != parts_.leader_epoch || name.term != parts_.term)
        return ownership_.has_outlasted_delay();
    return name.serial < indexed.serials.next && !indexed.serials.running.contains(name.serial);
}

Result<std::uint64_t> ObjectSweeper::remove_unneeded(Fiber& fiber,
                                                     const std::vector<ObjectName>& names) {
    MORTAR_TRY(ownership_.look(fiber));
    std::uint64_t kept_count = names.size();
    for (const ObjectName& name : names) {
        if (MORTAR_TRY(ownership_.is_needed(fiber, name))) continue;
        if (!ownership_.may_delete() || !parts_.catalog().store().owns(name.owner))
            return make_error(ErrorCode::LOCKED, "the leader may no longer delete these objects");
        if (name.owner == parts_.catalog().store().owner && name.term == parts_.term)
            MORTAR_ASSERT(!serials_.running.contains(name.serial));
        const Result<void> removed =
            parts_.store().remove(fiber, name.text(), parts_.node.request_deadline());
        if (removed.is(ErrorCode::CANCELLED) || removed.is(ErrorCode::STORE_UNAVAILABLE))
            return removed.error();
        // A bucket may protect young objects. A later sweep takes them.
        if (!removed.ok()) continue;
        MORTAR_SOMETIMES(true, "object storage: an abandoned object is swept");
        ++parts_.stats.swept_count;
        --kept_count;
    }
    return kept_count;
}

}  // namespace mortar
