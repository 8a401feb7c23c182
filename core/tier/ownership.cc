#include "core/tier/ownership.h"

#include <algorithm>

#include "core/tier/backoff.h"
#include "core/tier/index_reading.h"
#include "core/tier/object_names.h"

namespace mortar {
namespace {

// In ownership intervals. A running copy answers a claim within one, and the time of its requests.
constexpr std::int64_t UNANSWERED_INTERVALS = 3;
constexpr std::int64_t CONFIRMED_INTERVALS = 2;
// A directory has one claim for each running cluster, and a few that are about to go.
constexpr std::size_t LISTED_CLAIM_COUNT_MAX = 1000;

std::shared_ptr<const ByteVector> text_object(std::string_view text) {
    const ByteSpan bytes = as_byte_span(text);
    return std::make_shared<const ByteVector>(bytes.begin(), bytes.end());
}

bool is_own_claim(const StoreOwnership& known, const StoreClaim& claim) {
    // A copy's claim has a higher number than any that it saw, so a very old one is the late PUT of an earlier leader.
    return std::ranges::binary_search(known.claims, claim) ||
           (known.claims.size() == STORE_CLAIM_COUNT_MAX && claim < known.claims.front());
}

}  // namespace

void ObjectOwnership::run(Fiber& fiber) {
    StoreBackoff backoff;
    MonoTime check_at;
    while (true) {
        Duration pause = parts_.options().interval;
        if (parts_.env.objects != nullptr && parts_.uses_store() &&
            (cover_.is_claim_due() || parts_.env.clock.now() >= check_at)) {
            const Result<void> checked = check(fiber);
            if (checked.is(ErrorCode::CANCELLED)) return;
            obstacle_ = checked.ok() ? "" : checked.error().to_string();
            if (checked.ok()) {
                backoff.reset();
                check_at = deadline_after(parts_.env.clock, parts_.options().ownership_interval);
            } else {
                check_at = MonoTime();
                pause = backoff.next(parts_.options(), parts_.rng);
            }
        }
        if (!parts_.pause(fiber, pause).ok()) return;
    }
}

bool ObjectOwnership::may_upload() const {
    return !parts_.is_stopped && current_ && parts_.node.match() == StoreMatch::MATCHES;
}

bool ObjectOwnership::may_delete() const {
    return may_upload() && state() == OwnershipState::OWNED &&
           parts_.env.clock.now() - confirmed_at_ <=
               parts_.options().ownership_interval * CONFIRMED_INTERVALS;
}

bool ObjectOwnership::has_outlasted_delay() const {
    return alone_since_ != NEVER && confirmed_at_ - alone_since_ >= parts_.node.delete_delay();
}

bool ObjectOwnership::owns(const ObjectOwner& directory) const {
    return std::ranges::count(directories(false), directory) > 0;
}

OwnershipState ObjectOwnership::state() const {
    if (known().is_contested) return OwnershipState::CONTESTED;
    if (!current_) return OwnershipState::UNCLAIMED;
    const Duration wait = parts_.options().ownership_interval * UNANSWERED_INTERVALS;
    return alone_since_ != NEVER && confirmed_at_ - alone_since_ >= wait ? OwnershipState::OWNED
                                                                         : OwnershipState::PENDING;
}

std::vector<ObjectOwner> ObjectOwnership::directories(bool with_unadopted) const {
    std::vector<ObjectOwner> found{known().owner};
    for (const Predecessor& predecessor : known().predecessors) {
        if (predecessor.is_adopted || with_unadopted) found.push_back(predecessor.owner);
    }
    return found;
}

Result<void> ObjectOwnership::check(Fiber& fiber) {
    const Mutex::Guard guard = MORTAR_TRY(mutex_.lock(fiber));
    return check_locked(fiber);
}

Result<void> ObjectOwnership::check_locked(Fiber& fiber) {
    MORTAR_TRY(find_store(fiber));
    MORTAR_TRY(follow_cluster_id(fiber));
    const MonoTime began_at = parts_.env.clock.now();
    const Listing listing = MORTAR_TRY(list_claims(fiber, directories(false)));
    if (listing.rivals.empty() && !listing.lacks_current) {
        confirmed_at_ = began_at;
    } else {
        alone_since_ = NEVER;
    }
    MORTAR_TRY(check_latest(fiber, listing));
    const bool is_new_contest = !listing.rivals.empty() && !known().is_contested;
    // After a renewal that failed half way, a copy may not have been answered.
    if (listing.lacks_current || is_new_contest || cover_.is_claim_due() ||
        *current_ != known().claims.back())
        MORTAR_TRY(renew(fiber, listing));
    if (listing.rivals.empty()) alone_since_ = std::min(alone_since_, parts_.env.clock.now());
    // Leftovers are harmless, and the next check finds them again.
    const Result<void> removed = remove_all(fiber, listing.outdated);
    return removed.is(ErrorCode::CANCELLED) ? removed : Result<void>();
}

// A copy of the cluster removes the claims that it knows, and must be answered whatever it has deleted.
Result<void> ObjectOwnership::check_latest(Fiber& fiber, const Listing& listing) {
    if (!listing.has_latest) cover_.revoke();
    if (!listing.rivals.empty() || (listing.has_latest && outdated_.finding().empty())) {
        outdated_.reset();
        return {};
    }
    Result<void> checked = outdated_.run(fiber, directories(false));
    if (!outdated_.finding().empty()) current_.reset();
    return checked;
}

// A cluster without objects takes whichever store its leader has.
Result<void> ObjectOwnership::find_store(Fiber& fiber) {
    if (known().store_id != 0) {
        if (parts_.node.match() == StoreMatch::MATCHES) return {};
        Result<void> checked = parts_.node.check_store(fiber);
        if (checked.ok() || parts_.node.match() != StoreMatch::OTHER_STORE || has_indexed_objects())
            return checked;
    }
    current_.reset();
    const std::uint64_t store_id = parts_.rng.next() | 1;
    MORTAR_TRY(write_marker(fiber, store_id));
    if (has_indexed_objects() && known().store_id != 0)
        return make_error(ErrorCode::STORE_UNAVAILABLE, "an upload has ended meanwhile: retry");
    const std::string location = parts_.store().location().substr(0, STORE_LOCATION_BYTES_MAX);
    MORTAR_TRY(commit(fiber, [&](StoreOwnership& next) {
        if (next.store_id == 0) next.owner = parts_.node.cluster_id();
        next.store_id = store_id;
        next.location = location;
    }));
    parts_.env.log.info("object_store_chosen", {{"location", location}});
    return parts_.node.check_store(fiber);
}

Result<void> ObjectOwnership::write_marker(Fiber& fiber, std::uint64_t store_id) {
    return parts_.store().put(
        fiber, store_marker_name(store_id),
        text_object("A MortarMQ cluster recognizes its store by this object. Do not delete it.\n"),
        parts_.node.request_deadline());
}

bool ObjectOwnership::has_indexed_objects() const {
    for (const TopicId topic_id : parts_.catalog().index_topics()) {
        const Topic& index = *parts_.catalog().find_topic(topic_id);
        for (std::uint16_t i = 0; i < index.partition_count; ++i) {
            const Partition* log = parts_.find_readable({topic_id, PartitionIndex(i)});
            if (log == nullptr || log->end().last > index.retention.trimmed_through(i)) return true;
        }
    }
    return false;
}

Result<void> ObjectOwnership::follow_cluster_id(Fiber& fiber) {
    const ObjectOwner own = parts_.node.cluster_id();
    if (known().owner == own) return {};
    MORTAR_SOMETIMES(true, "object storage: a restored cluster takes its own directory");
    current_.reset();
    return commit(fiber, [&own](StoreOwnership& next) {
        if (next.owner == own) return;
        next.predecessors.push_back({next.owner});
        std::erase_if(next.predecessors, [&own](const auto& each) { return each.owner == own; });
        if (next.predecessors.size() > PREDECESSOR_COUNT_MAX)
            next.predecessors.erase(next.predecessors.begin());
        for (Predecessor& predecessor : next.predecessors)
            predecessor = {predecessor.owner};
        next.owner = own;
        next.is_contested = false;
    });
}

Result<ObjectOwnership::Listing> ObjectOwnership::list_claims(
    Fiber& fiber, const std::vector<ObjectOwner>& directories) {
    Listing listing;
    // A claim that this leader has committed but could not write says nothing about the store.
    std::optional<StoreClaim> latest = current_ ? current_ : found_;
    if (!latest && !known().claims.empty()) latest = known().claims.back();
    for (const ObjectOwner& directory : directories) {
        ObjectPage page =
            MORTAR_TRY(parts_.store().list(fiber, claim_directory(directory), "",
                                           LISTED_CLAIM_COUNT_MAX, parts_.node.request_deadline()));
        // A store may return fewer names than were asked for.
        for (ObjectPage more = page;
             more.has_more && page.objects.size() < LISTED_CLAIM_COUNT_MAX;) {
            more = MORTAR_TRY(parts_.store().list(fiber, claim_directory(directory),
                                                  page.objects.back().name, LISTED_CLAIM_COUNT_MAX,
                                                  parts_.node.request_deadline()));
            page.objects.insert(page.objects.end(), more.objects.begin(), more.objects.end());
        }
        bool has_current = false;
        for (const ListedObject& object : page.objects) {
            const std::optional<StoreClaim> claim = parse_claim(directory, object.name);
            if (!claim) continue;
            listing.highest_number = std::max(listing.highest_number, claim->number);
            if (directory == known().owner && claim == latest) listing.has_latest = true;
            if (claim == current_) {
                has_current = true;
            } else {
                (is_own_claim(known(), *claim) ? listing.outdated : listing.rivals)
                    .push_back(object.name);
            }
        }
        listing.lacks_current = listing.lacks_current || !has_current;
    }
    MORTAR_TRY(parts_.check_running());
    if (listing.has_latest && !current_) found_ = latest;
    return listing;
}

Result<void> ObjectOwnership::renew(Fiber& fiber, const Listing& listing) {
    const bool was_contested = known().is_contested;
    IndexEnds covered(parts_.catalog());
    StoreClaim claim{listing.highest_number + 1, parts_.rng.next()};
    MORTAR_TRY(commit(fiber, [&](StoreOwnership& next) {
        if (!next.claims.empty())
            claim.number = std::max(claim.number, next.claims.back().number + 1);
        if (next.claims.size() == STORE_CLAIM_COUNT_MAX) next.claims.erase(next.claims.begin());
        next.claims.push_back(claim);
        next.is_contested = next.is_contested || !listing.rivals.empty();
    }));
    if (known().is_contested && !was_contested) {
        MORTAR_SOMETIMES(true, "object storage: a copy of the cluster is noticed");
        parts_.env.log.error(
            "objects_contested",
            {{"claim", listing.rivals.empty() ? "" : listing.rivals.front()},
             {"reason", "a copy of this cluster uses the same objects, so none is deleted"},
             {"advice", "stop the copy for good, then run mortarmq cluster adopt-objects"}});
    }
    std::vector<std::string> replaced;
    for (const ObjectOwner& directory : directories(false)) {
        MORTAR_TRY(parts_.store().put(fiber, claim_name(directory, claim), text_object("claim\n"),
                                      parts_.node.request_deadline()));
        if (current_) replaced.push_back(claim_name(directory, *current_));
    }
    // A copy that has had the store to itself may go on deleting until its last listing is too old.
    if (!listing.rivals.empty() && (!current_ || !listing.has_latest))
        cover_.suspend_until(deadline_after(
            parts_.env.clock, parts_.options().ownership_interval * UNANSWERED_INTERVALS));
    current_ = claim;
    found_.reset();
    cover_.on_written(std::move(covered));
    const Result<void> removed = remove_all(fiber, replaced);
    return removed.is(ErrorCode::CANCELLED) ? removed : Result<void>();
}

Result<void> ObjectOwnership::remove_all(Fiber& fiber, const std::vector<std::string>& names) {
    for (const std::string& name : names) {
        MORTAR_TRY(parts_.check_running());
        MORTAR_TRY(parts_.store().remove(fiber, name, parts_.node.request_deadline()));
    }
    return {};
}

Result<void> ObjectOwnership::commit(Fiber& fiber,
                                     const std::function<void(StoreOwnership&)>& change) {
    const auto make = [&](const Catalog& projected) -> Result<MutationBody> {
        MORTAR_TRY(parts_.check_running());
        StoreClaimed mutation{projected.store()};
        change(mutation.ownership);
        return MutationBody(std::move(mutation));
    };
    MORTAR_TRY(parts_.metadata.propose(fiber, make));
    return parts_.check_running();
}

Result<Adoption> ObjectOwnership::adopt(Fiber& fiber) {
    if (parts_.env.objects == nullptr)
        return make_error(ErrorCode::INVALID_CONFIG, "the leader has no object_store");
    const Mutex::Guard guard = MORTAR_TRY(mutex_.lock(fiber, parts_.node.request_deadline()));
    Adoption adoption;
    if (known().store_id == 0) return adoption;
    if (const Result<void> checked = parts_.node.check_store(fiber); !checked.ok()) {
        if (!checked.is(ErrorCode::INVALID_CONFIG)) return checked.error();
        MORTAR_TRY(check_some_object(fiber));
        MORTAR_TRY(write_marker(fiber, known().store_id));
        MORTAR_TRY(parts_.node.check_store(fiber));
        adoption.has_marked_store = true;
    }
    MORTAR_TRY(follow_cluster_id(fiber));
    // A deposed leader would take its successor's claim for a rival's, so the listing is followed by a commit.
    const Listing listing = MORTAR_TRY(list_claims(fiber, directories(true)));
    MORTAR_TRY(commit(fiber, [](StoreOwnership&) {}));
    alone_since_ = NEVER;
    MORTAR_TRY(remove_all(fiber, listing.rivals));
    adoption.rival_claim_count = listing.rivals.size();
    MORTAR_TRY(commit(fiber, [&](StoreOwnership& next) {
        next.is_contested = false;
        for (Predecessor& predecessor : next.predecessors) {
            if (predecessor.is_adopted) continue;
            predecessor = {predecessor.owner, true, parts_.clock.now_ms()};
            ++adoption.predecessor_count;
        }
    }));
    if (!listing.has_latest) cover_.revoke();
    MORTAR_TRY(renew(fiber, {.highest_number = listing.highest_number}));
    cover_.suspend_until(MonoTime());
    outdated_.reset();
    MORTAR_TRY(check_locked(fiber));
    return adoption;
}

// A store without the marker is accepted only if it has the cluster's objects, or if no reader needs any.
Result<void> ObjectOwnership::check_some_object(Fiber& fiber) {
    for (const TopicId topic_id : std::set<TopicId>(parts_.node.topics())) {
        const Topic* topic = parts_.catalog().find_topic(topic_id);
        for (std::size_t i = 0; topic != nullptr && i < topic->tier.partitions.size(); ++i) {
            const PartitionTier state = topic->tier.of(i);
            if (state.index_expired == state.index_last ||
                tier_policy(topic->settings).drops_objects)
                continue;
            const PartitionKey index{topic->tier.index_topic,
                                     PartitionIndex(static_cast<std::uint16_t>(i))};
            const std::string name =
                MORTAR_TRY(read_index_records(fiber, parts_.partitions, index,
                                              Sequence(state.index_last.value - 1),
                                              state.index_last))
                    .front()
                    .name;
            const Result<ByteVector> read =
                parts_.store().get(fiber, name, ObjectRange{0, 1}, parts_.node.request_deadline());
            if (!read.is(ErrorCode::OBJECT_MISSING))
                return read.ok() ? Result<void>() : read.error();
            return make_error(ErrorCode::INVALID_CONFIG,
                              parts_.store().location() + " lacks the object " + name +
                                  ": copy the objects there from " + known().location +
                                  ", or turn remote storage off for the topics that need them");
        }
    }
    return {};
}

Result<void> ObjectOwnership::forget(Fiber& fiber, const ObjectOwner& predecessor) {
    const Mutex::Guard guard = MORTAR_TRY(mutex_.lock(fiber));
    if (current_) MORTAR_TRY(remove_all(fiber, {claim_name(predecessor, *current_)}));
    return commit(fiber, [&predecessor](StoreOwnership& next) {
        std::erase_if(next.predecessors,
                      [&](const auto& each) { return each.owner == predecessor; });
    });
}

}  // namespace mortar
