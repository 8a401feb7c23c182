// NeedBoard keeps this leader's NeedList in the store, and knows those of all others, for one term.
// Shape:     a list is this cluster's own if a running node has seen its term, or if it was written from the very data directory of a
//            running node. This leader's list replaces those. Another cluster's list counts until an adoption, however long that
//            cluster is stopped. Only a list that may be either expires. One caller at a time may use the functions that suspend.
// Errors:    those of ObjectStore.
// Suspends:  what takes Fiber&.
// Invariant: a list expires only by the wall clock and after this leader has seen it miss its renewals, so a wrong clock cannot
//            harm a running cluster.
#pragma once

#include <map>
#include <set>

#include "core/tier/need_list.h"
#include "core/tier/tier_parts.h"

namespace mortar {

class NeedBoard {
  public:
    explicit NeedBoard(TierParts& parts) : parts_(parts) {}

    Result<void> read(Fiber& fiber);
    // If this leader's list is old, or the last read has missed it.
    Result<void> renew_if_due(Fiber& fiber);
    // The lists that the last read has found replaced or expired, and the write probes. It fails only if it is cancelled.
    Result<void> remove_obsolete(Fiber& fiber);
    // Returns how many clusters had lists. One that still runs writes its list again before the old one ceases to count.
    Result<std::uint64_t> remove_others(Fiber& fiber);

    // When this leader's first list was in the store, or NEVER.
    MonoTime listed_since() const { return listed_since_; }
    bool is_needed(const ObjectName& object) const;
    // Whether another cluster may use the same objects.
    bool is_shared() const;
    // It grows whenever an object may have ceased to be needed.
    std::uint64_t change_count() const { return change_count_; }

  private:
    using Listing = std::map<std::uint64_t, std::vector<NeedListName>>;  // by term, oldest first
    struct Other {
        NeedListName name;             // of its newest list
        std::optional<NeedList> list;  // nothing if that is corrupt; it then needs everything
        MonoTime unchanged_since;
        MonoTime listed_at;
    };

    Result<void> read_lists(Fiber& fiber);
    Result<Listing> list_all(Fiber& fiber);
    Result<void> read_other(Fiber& fiber, const NeedListName& name);
    bool is_own(const NeedListName& name) const;
    bool is_related(const Other& other) const;
    bool is_from_here(const Other& other) const;
    bool may_expire(const Other& other) const;
    bool has_expired(const Other& other) const;

    TierParts& parts_;
    Listing listing_;
    std::vector<std::string> probes_;                // some of those in the last listing
    std::map<std::uint64_t, Other> others_;          // by term
    std::map<std::uint64_t, NeedListName> expired_;  // by term, until they are gone
    std::optional<NeedListName> own_;                // the last one that was written
    std::uint64_t own_bytes_ = 0;
    std::uint64_t last_expiry_unix_ms_ = 0;  // of the last one that was sent
    MonoTime renew_at_;
    MonoTime listed_since_ = NEVER;
    std::uint64_t change_count_ = 0;
};

}  // namespace mortar
