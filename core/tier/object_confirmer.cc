#include "core/tier/object_confirmer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/cold/object_index.h"
#include "core/fiber/group.h"
#include "core/tier/object_lookup.h"
#include "core/tier/object_names.h"
#include "core/tier/object_repair.h"

namespace mortar {
namespace {

constexpr std::size_t CONFIRMING_FIBER_COUNT = 8;
constexpr std::uint64_t CONFIRMATIONS_PER_JOB = 1000;
// A listing costs about as much as so many GETs. The first look at a partition in a term always lists, as the audit does.
constexpr std::uint64_t LISTED_CONFIRMATION_COUNT_MIN = 16;

}  // namespace

void ObjectConfirmer::run(Fiber& fiber) {
    while (parts_.check_running().ok()) {
        const std::size_t visited_count = find_jobs(fiber);
        Group workers(parts_.env.scheduler);
        for (std::size_t i = 0; i < std::min(jobs_.size(), CONFIRMING_FIBER_COUNT); ++i)
            workers.spawn("tier.lookup", [this](Fiber& own) { work(own); });
        const Result<void> joined = workers.join(fiber);
        workers.cancel_and_join(fiber);
        if (!joined.ok() || fiber.is_cancelled()) return;
        if (std::exchange(has_more_, false)) continue;
        const MonoTime look_at =
            deadline_after(parts_.env.clock, parts_.pause_after(visited_count));
        if (ownership_.cover().grown().wait(fiber, look_at).is(ErrorCode::CANCELLED)) return;
    }
}

std::size_t ObjectConfirmer::find_jobs(Fiber& fiber) {
    std::erase_if(progress_, [this](const auto& each) {
        return !is_valid(each.second) ||
               parts_.catalog().find_topic(each.first.topic_id) == nullptr;
    });
    std::size_t visited_count = 0;
    for (const TopicId topic_id : std::set<TopicId>(parts_.node.topics())) {
        parts_.env.scheduler.yield_if_due(fiber);
        const Topic* topic = parts_.catalog().find_topic(topic_id);
        if (topic == nullptr) continue;
        const bool is_enabled = tier_policy(topic->settings).is_enabled;
        for (std::size_t i = 0; i < topic->tier.partitions.size(); ++i, ++visited_count) {
            const PartitionKey key{topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
            const PartitionTier& state = topic->tier.partitions[i];
            Progress& progress =
                progress_.try_emplace(key, Progress{ownership_.cover().generation()}).first->second;
            if (!is_enabled || state.uploaded_through <= topic->log_trimmed_through(i)) {
                progress.loss.clear();
            } else if (ownership_.may_upload() && parts_.env.clock.now() >= progress.retry_at &&
                       ownership_.cover().covered_through(key) >
                           std::max(progress.place, state.index_expired)) {
                jobs_.push_back(key);
            }
        }
    }
    return visited_count;
}

void ObjectConfirmer::work(Fiber& fiber) {
    while (!jobs_.empty()) {
        const PartitionKey key = jobs_.front();
        jobs_.pop_front();
        Progress& progress = progress_.at(key);
        const Result<void> done = confirm(fiber, key, progress);
        if (done.is(ErrorCode::CANCELLED)) return jobs_.clear();
        // The store's errors and those of the logs are reported where they occur.
        if (!done.ok())
            progress.retry_at = deadline_after(parts_.env.clock, parts_.options().retry_delay_max);
    }
}

Result<void> ObjectConfirmer::confirm(Fiber& fiber, PartitionKey source, Progress& progress) {
    MORTAR_TRY(parts_.check_running());
    IndexPlace place = index_place_of(parts_.catalog(), source);
    place.last = std::min(place.last, ownership_.cover().covered_through(source));
    if (place.first > place.last) return {};
    const bool is_first_look = progress.place < place.first;
    if (is_first_look) {
        ObjectIndex index(parts_.partitions);
        const ObjectIndex::Found oldest =
            MORTAR_TRY(index.by_sequence(fiber, place, gone_through(source).next()));
        progress.place = oldest ? Sequence(oldest->position.value - 1) : place.last;
        progress.last = Sequence(0);
    }
    if (progress.place >= place.last) return {};
    const Sequence through = std::min(place.last, progress.place.plus(CONFIRMATIONS_PER_JOB));
    const bool lists = is_first_look ||
                       sequence_distance(progress.place, through) >= LISTED_CONFIRMATION_COUNT_MIN;
    ListingCursor listing(parts_);
    // A repair takes long, so it ends the job.
    for (bool has_repaired = false; progress.place < through && !has_repaired;) {
        const std::vector<IndexRecord> objects = MORTAR_TRY(
            read_index_records(fiber, parts_.partitions, place.log, progress.place, through));
        for (const IndexRecord& object : objects) {
            const auto look_up = [&]() -> Result<bool> {
                if (object.name.empty() || object.last <= gone_through(source)) return true;
                if (lists && MORTAR_TRY(listing.contains(fiber, object.name))) return true;
                return has_object(fiber, parts_, object.name);
            };
            has_repaired = !MORTAR_TRY(ask_until_answered(fiber, parts_, look_up));
            if (has_repaired) MORTAR_TRY(repair(fiber, source, object, progress));
            progress.looked_at = std::min(progress.looked_at, parts_.env.clock.now());
            progress.place = object.place;
            progress.last = std::max(progress.last, object.last);
            progress.loss.clear();
            if (has_repaired) break;
        }
    }
    has_more_ = has_more_ || progress.place < place.last;
    return {};
}

Result<void> ObjectConfirmer::repair(Fiber& fiber, PartitionKey source, const IndexRecord& object,
                                     Progress& progress) {
    // An outdated copy may have taken the store's place since the claim was written.
    MORTAR_TRY(ownership_.check(fiber));
    if (!is_valid(progress) || !ownership_.may_upload()) return changed_meanwhile(source);
    // In another cluster's directory, that cluster would take the object for an abandoned upload.
    const std::optional<ObjectName> name = ObjectName::parse(object.name);
    Result<void> sent = make_error(ErrorCode::OBJECT_MISSING,
                                   "it belongs to the cluster from which this one was restored, "
                                   "which must be gone or use another store before you adopt it");
    if (!name || ownership_.owns(name->owner))
        sent = upload_again(fiber, parts_, source, object.place);
    if (sent.ok()) {
        MORTAR_SOMETIMES(true, "object storage: a missing object is uploaded again");
        parts_.env.log.warn("object_uploaded_again", {{"object", object.name}});
    }
    if (!sent.is(ErrorCode::OBJECT_MISSING)) return sent;
    if (object.last <= gone_through(source) || object.place <= accepted_.of(source)) return {};
    const std::string loss =
        parts_.store().location() + " lacks the object " + object.name + ", and " +
        sent.error().detail +
        "; no more messages of that partition leave the disks until you put the object back, or "
        "accept the loss with mortarmq cluster adopt-objects";
    if (std::exchange(progress.loss, loss) != loss)
        parts_.env.log.error("object_missing", {{"reason", loss}});
    return sent;
}

Sequence ObjectConfirmer::confirmed_through(PartitionKey source) const {
    const auto found = progress_.find(source);
    if (found == progress_.end() || !is_valid(found->second)) return Sequence(0);
    // After object storage was turned off and on, other objects hold the same sequences.
    const bool is_in_use = found->second.place >= index_place_of(parts_.catalog(), source).first;
    return is_in_use ? found->second.last : Sequence(0);
}

void ObjectConfirmer::doubt(PartitionKey source) {
    const auto found = progress_.find(source);
    if (found != progress_.end() && found->second.loss.empty()) found->second.is_doubted = true;
}

void ObjectConfirmer::doubt_if_old(PartitionKey source) {
    const auto found = progress_.find(source);
    if (found != progress_.end() &&
        found->second.looked_at < parts_.env.clock.now() - parts_.options().ownership_interval)
        doubt(source);
}

std::string ObjectConfirmer::loss() const {
    for (const auto& [key, progress] : progress_) {
        if (!progress.loss.empty()) return progress.loss;
    }
    return "";
}

bool ObjectConfirmer::is_valid(const Progress& progress) const {
    return !progress.is_doubted && progress.generation == ownership_.cover().generation();
}

Sequence ObjectConfirmer::gone_through(PartitionKey source) const {
    const Topic* topic = parts_.catalog().find_topic(source.topic_id);
    return topic == nullptr ? Sequence(UINT64_MAX)
                            : topic->log_trimmed_through(source.partition.value);
}

}  // namespace mortar
