// ObjectOwnership decides whether a leader may write to the store and delete from it, for one term.
// Shape:     a copy of the data directories has the cluster's id and names the same objects. So each leader commits a new claim
//            to the catalog, writes it to the store, and removes the cluster's earlier ones. It renews the claim to cover new objects.
//            A claim in the store that the catalog lacks is a copy's. Whoever sees one writes a new claim, so that the copy sees
//            one too, and deletes nothing until the operator calls adopt. A restored cluster has another id: it writes to its own
//            directory, and claims its predecessor's only by adopt. An outdated copy of the store gets no claim, except by adopt.
// Errors:    those of ObjectStore, TierNode::check_store, OutdatedStoreCheck and MetadataLog::propose.
// Suspends:  what takes Fiber&.
// Invariant: a claim is committed before it is written, and written before any object of the term.
//            A leader deletes only after its claim has stood alone for long enough that a running copy would have answered it.
#pragma once

#include "core/fiber/mutex.h"
#include "core/tier/claim_cover.h"
#include "core/tier/outdated_store_check.h"

namespace mortar {

class ObjectOwnership {
  public:
    explicit ObjectOwnership(TierParts& parts) : parts_(parts) {}

    // Until the term ends.
    void run(Fiber& fiber);
    // Looks at the claims now.
    Result<void> check(Fiber& fiber);
    Result<Adoption> adopt(Fiber& fiber);
    // Of an adopted predecessor whose directory has no objects left.
    Result<void> forget(Fiber& fiber, const ObjectOwner& predecessor);

    // The store is the right one, and has this leader's claim.
    bool may_upload() const;
    bool may_delete() const;
    // Whether this leader's claim has stood alone for the deletion delay.
    bool has_outlasted_delay() const;
    // Whether the objects in that directory are the cluster's to delete.
    bool owns(const ObjectOwner& directory) const;
    OwnershipState state() const;
    // Why it may not upload, or else empty.
    const std::string& obstacle() const { return obstacle_; }
    // A sentence for the operator if the store is an outdated copy, or else empty.
    const std::string& outdated_store() const { return outdated_.finding(); }
    ClaimCover& cover() { return cover_; }

  private:
    struct Listing {
        std::vector<std::string> outdated = {};  // the cluster's own earlier claims
        std::vector<std::string> rivals = {};
        std::uint64_t highest_number = 0;
        bool lacks_current = false;  // in some directory
        bool has_latest = false;     // of the cluster's claims, in its own directory
    };

    const StoreOwnership& known() const { return parts_.catalog().store(); }
    std::vector<ObjectOwner> directories(bool with_unadopted) const;
    Result<void> check_locked(Fiber& fiber);
    Result<void> check_latest(Fiber& fiber, const Listing& listing);
    Result<void> find_store(Fiber& fiber);
    Result<void> write_marker(Fiber& fiber, std::uint64_t store_id);
    bool has_indexed_objects() const;
    Result<void> check_some_object(Fiber& fiber);
    Result<void> follow_cluster_id(Fiber& fiber);
    Result<Listing> list_claims(Fiber& fiber, const std::vector<ObjectOwner>& directories);
    Result<void> renew(Fiber& fiber, const Listing& listing);
    Result<void> remove_all(Fiber& fiber, const std::vector<std::string>& names);
    Result<void> commit(Fiber& fiber, const std::function<void(StoreOwnership&)>& change);

    TierParts& parts_;
    Mutex mutex_;
    std::optional<StoreClaim> current_;  // the last one that this leader wrote
    // Until it has written one: the last claim of the leader before it, once a listing has had that.
    std::optional<StoreClaim> found_;
    MonoTime alone_since_ = NEVER;  // of its claims
    MonoTime confirmed_at_;         // when the last listing without a rival began
    ClaimCover cover_{parts_};
    OutdatedStoreCheck outdated_{parts_};
    std::string obstacle_;
};

}  // namespace mortar
