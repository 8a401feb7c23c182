#include "core/tier/object_confirmer.h"

#include <algorithm>
#include <utility>

#include "core/fiber/group.h"
#include "core/tier/object_repair.h"

namespace mortar {
namespace {

constexpr std::size_t PROVING_FIBER_COUNT = 8;
// So that a long local log does not delay the other partitions.
constexpr std::size_t PROOFS_PER_JOB = 32;
constexpr std::uint64_t PROOF_MEMORY_BYTES = 32U << 20;
// The reads of the other voters may take one, and the commit another.
constexpr std::int64_t PROOF_LIFETIME_TIMEOUTS = 2;
// A few more records of an object wait for this part of the sweep interval, which makes an hour, before it is proved again.
constexpr std::int64_t REPROOFS_PER_SWEEP = 6;

}  // namespace

ObjectConfirmer::ObjectConfirmer(TierParts& parts, const ObjectOwnership& ownership)
    : parts_(parts),
      ownership_(ownership),
      read_memory_(std::make_shared<Quota>(
          PROOF_MEMORY_BYTES, MemoryCharge(parts.node.memory(), MemoryUse::TRAFFIC))) {}

void ObjectConfirmer::run(Fiber& fiber) {
    Group workers(parts_.env.scheduler);
    for (std::size_t i = 0; i < PROVING_FIBER_COUNT; ++i)
        workers.spawn("tier.prove", [this](Fiber& own) { work(own); });
    while (parts_.pause(fiber, parts_.options().retry_delay_max).ok()) {
        std::erase_if(progress_, [this](const auto& each) {
            return !each.second.has_job &&
                   parts_.catalog().find_topic(each.first.topic_id) == nullptr;
        });
    }
    workers.cancel_and_join(fiber);
}

void ObjectConfirmer::want(PartitionKey source, Sequence through) {
    const Sequence gone = gone_through(source);
    if (through <= gone && !progress_.contains(source)) return;
    Progress& progress = progress_[source];
    progress.wanted = through;
    if (progress.has_job) return;
    while (!progress.proved.empty() && progress.proved.front().object.entry->last() <= gone)
        progress.proved.pop_front();
    if (progress.loss && progress.loss->entry->last() <= gone) progress.loss.reset();
    if (through <= gone) {
        progress.failing_since = NEVER;
        if (progress.loss && !progress.loss->is_accepted) progress.loss.reset();
        if (progress.proved.empty() && !progress.loss) progress_.erase(source);
        return;
    }
    if (through <= proved_through(source) || parts_.env.clock.now() < progress.retry_at ||
        !ownership_.may_free() || can_wait(source, progress))
        return;
    progress.has_job = true;
    jobs_.push_back(source);
    job_added_.notify_all();
}

// The local start of a quiet partition creeps through one object for hours, and a proof for each step would be dear.
bool ObjectConfirmer::can_wait(PartitionKey source, const Progress& progress) const {
    if (progress.proved.empty()) return false;
    const Proved& proved = progress.proved.front();
    const ObjectEntry& entry = *proved.object.entry;
    if (progress.wanted >= entry.last() || gone_through(source) < entry.first()) return false;
    return entry.block_of(progress.wanted) == entry.block_of(gone_through(source)) &&
           parts_.env.clock.now() - proved.asked_at <
               parts_.options().sweep_interval / REPROOFS_PER_SWEEP;
}

void ObjectConfirmer::work(Fiber& fiber) {
    while (parts_.check_running().ok()) {
        if (jobs_.empty()) {
            if (!job_added_.wait(fiber).ok()) return;
            continue;
        }
        const PartitionKey source = jobs_.front();
        jobs_.pop_front();
        Progress& progress = progress_.at(source);
        MORTAR_ASSERT(progress.has_job);
        const Result<void> done = prove_wanted(fiber, source, progress);
        progress.has_job = false;
        if (done.is(ErrorCode::CANCELLED)) return;
        if (done.ok()) {
            progress.backoff.reset();
            progress.failing_since = NEVER;
            continue;
        }
        progress.error = done.error().detail;
        progress.failing_since = std::min(progress.failing_since, parts_.env.clock.now());
        progress.retry_at =
            deadline_after(parts_.env.clock, progress.backoff.next(parts_.options(), parts_.rng));
    }
}

Result<void> ObjectConfirmer::prove_wanted(Fiber& fiber, PartitionKey source, Progress& progress) {
    ObjectIndex index(parts_.partitions);
    for (std::size_t count = 0; count < PROOFS_PER_JOB; ++count) {
        MORTAR_TRY(parts_.check_running());
        const Sequence gone = gone_through(source);
        const Sequence after = std::max(gone, proved_through(source));
        if (after >= progress.wanted || !ownership_.may_free()) break;
        std::erase_if(progress.proved, [&](const Proved& each) {
            return each.object.entry->last() <= gone || each.object.entry->last() > after;
        });
        const IndexPlace place = index_place_of(parts_.catalog(), source);
        const ObjectIndex::Found found = MORTAR_TRY(index.by_sequence(fiber, place, after.next()));
        if (!found || found->entry->first() > after.next()) return changed_meanwhile(source);
        const MonoTime asked_at = MORTAR_TRY(prove(fiber, source, *found->entry, progress));
        progress.proved.push_back({*found, asked_at});
    }
    return {};
}

Result<MonoTime> ObjectConfirmer::prove(Fiber& fiber, PartitionKey source, const ObjectEntry& entry,
                                        Progress& progress) {
    const std::string& name = entry.name;
    if (progress.loss && progress.loss->entry->name != name) progress.loss.reset();
    Result<void> found;
    if (!MORTAR_TRY(read_own(fiber, source, entry, progress))) found = repair(fiber, source, entry);
    const MonoTime read_at = parts_.env.clock.now();
    if (found.is(ErrorCode::OBJECT_MISSING)) {
        if (progress.loss && progress.loss->is_accepted) return read_at;
        const std::string text =
            parts_.store().location() + " lacks all or part of the object " + name + ", and " +
            found.error().detail +
            "; no more messages of that partition leave the disks until you put the object back, "
            "or run mortarmq cluster adopt-objects --accept-loss";
        if (!progress.loss) parts_.env.log.error("object_missing", {{"reason", text}});
        progress.loss = Loss{std::make_shared<const ObjectEntry>(entry), text};
    }
    MORTAR_TRY(std::move(found));
    progress.loss.reset();
    Result<void> agreed = parts_.node.witness().ask_majority(
        fiber, ObjectProof::of(entry),
        deadline_after(parts_.env.clock, parts_.options().request_timeout));
    if (agreed.ok()) return read_at;
    if (!agreed.is(ErrorCode::STORE_UNAVAILABLE)) return agreed.error();
    MORTAR_SOMETIMES(true, "object storage: only a minority can read an object");
    return make_error(ErrorCode::STORE_UNAVAILABLE,
                      "the leader has the object " + name + ", but " + agreed.error().detail);
}

// Once a record of an object has left the disks, nothing could replace a corrupt block.
Result<bool> ObjectConfirmer::read_own(Fiber& fiber, PartitionKey source, const ObjectEntry& entry,
                                       Progress& progress) {
    const std::string& name = entry.name;
    if (entry.first() > gone_through(source) && progress.read_whole != name) {
        if (!MORTAR_TRY(read_whole(fiber, entry))) return false;
        progress.read_whole = name;
        return true;
    }
    return parts_.node.read_own_proof(fiber, ObjectProof::of(entry));
}

Result<bool> ObjectConfirmer::read_whole(Fiber& fiber, const ObjectEntry& entry) {
    return read_whole_object(fiber, parts_.store(), entry, read_memory_,
                             [this] { return parts_.node.request_deadline(); });
}

Result<void> ObjectConfirmer::repair(Fiber& fiber, PartitionKey source, const ObjectEntry& entry) {
    // The whole store may be another one by now.
    MORTAR_TRY(parts_.node.check_store(fiber));
    if (!ownership_.may_upload())
        return make_error(ErrorCode::STORE_UNAVAILABLE,
                          entry.name + " must be uploaded again: " + ownership_.obstacle());
    MORTAR_TRY(upload_again(fiber, parts_, source, entry));
    MORTAR_SOMETIMES(true, "object storage: a missing object is uploaded again");
    parts_.env.log.warn("object_uploaded_again", {{"object", entry.name}});
    if (MORTAR_TRY(read_whole(fiber, entry))) return {};
    return make_error(ErrorCode::STORE_UNAVAILABLE,
                      "the store has not kept the object " + entry.name);
}

Sequence ObjectConfirmer::proved_through(PartitionKey source) const {
    const auto found = progress_.find(source);
    if (found == progress_.end()) return Sequence(0);
    const Sequence gone = gone_through(source);
    Sequence through;
    for (const Proved& proved : found->second.proved) {
        const ObjectEntry& entry = *proved.object.entry;
        if (entry.last() <= gone) continue;
        if (!is_valid(source, proved) || entry.first() > std::max(gone, through).next()) break;
        through = entry.last();
    }
    return through;
}

// After object storage was turned off and on, other objects hold the same sequences.
bool ObjectConfirmer::is_valid(PartitionKey source, const Proved& proved) const {
    return proved.object.position >= index_place_of(parts_.catalog(), source).first &&
           parts_.env.clock.now() - proved.asked_at <=
               parts_.options().request_timeout * PROOF_LIFETIME_TIMEOUTS;
}

LostObjects ObjectConfirmer::losses() const {
    LostObjects losses;
    for (const auto& [source, progress] : progress_) {
        if (!progress.loss || progress.loss->is_accepted) continue;
        const ObjectEntry& entry = *progress.loss->entry;
        if (entry.last() > gone_through(source))
            losses.add(std::max(entry.first(), gone_through(source).next()), entry.last());
    }
    return losses;
}

void ObjectConfirmer::accept_losses() {
    for (auto& [source, progress] : progress_) {
        if (!progress.loss) continue;
        progress.loss->is_accepted = true;
        progress.retry_at = MonoTime();
        progress.failing_since = NEVER;
    }
}

std::string ObjectConfirmer::loss() const {
    for (const auto& [source, progress] : progress_) {
        if (progress.loss && !progress.loss->is_accepted) return progress.loss->text;
    }
    return "";
}

std::string ObjectConfirmer::unproved() const {
    for (const auto& [source, progress] : progress_) {
        if (progress.loss || progress.failing_since == NEVER ||
            parts_.env.clock.now() - progress.failing_since < parts_.options().retry_delay_max)
            continue;
        return "messages stay on the disks until a majority of the nodes can read their object: " +
               progress.error;
    }
    return "";
}

Sequence ObjectConfirmer::gone_through(PartitionKey source) const {
    const Topic* topic = parts_.catalog().find_topic(source.topic_id);
    return topic == nullptr ? Sequence(UINT64_MAX)
                            : topic->log_trimmed_through(source.partition.value);
}

}  // namespace mortar
