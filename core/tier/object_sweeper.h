// ObjectSweeper deletes the objects that no index names: uploads that were abandoned, and PUTs that completed after their
// sender had given up or died. It lists the cluster's directories now and then, for one term of a leader.
// Suspends:  what takes Fiber&.
// Invariant: it deletes an object only if this cluster cannot add its record any more, and no other list needs it. The lists are read
//            after the listing, so they include that of whoever wrote the object, even if that is this leader's successor.
//            Except for its own uploads, it first waits for the deletion delay.
//            It leaves alone what it cannot parse, and the objects of an index log that it cannot read to the end.
#pragma once

#include "core/tier/object_names.h"
#include "core/tier/upload_chain.h"

namespace mortar {

class ObjectSweeper {
  public:
    ObjectSweeper(TierParts& parts, ObjectOwnership& ownership, const UploadSerials& serials)
        : parts_(parts), ownership_(ownership), serials_(serials) {}

    // Until the term ends.
    void run(Fiber& fiber);
    // The objects that this cluster does not retain, and that only an adoption would let it delete now.
    Result<LostObjects> count_adoptable(Fiber& fiber);
    // The lists of other clusters are about to cease to count.
    void on_adopted();

  private:
    // The names in one partition's index log, as of one moment.
    struct Indexed {
        PartitionKey key;
        bool is_known = false;
        UploadSerials serials = {};              // at that moment
        std::vector<std::uint32_t> hashes = {};  // ascending; a collision only keeps an object

        bool has(std::string_view name) const;
    };

    Result<void> sweep_all(Fiber& fiber);
    // The page that follows that one.
    Result<ObjectPage> list_next(Fiber& fiber, const ObjectOwner& directory,
                                 const ObjectPage& page);
    // Returns how many objects stay.
    Result<std::uint64_t> sweep(Fiber& fiber, const ObjectOwner& directory);
    Result<Indexed> read_index(Fiber& fiber, PartitionKey key);
    bool is_abandoned(const ObjectName& name, const Indexed& indexed) const;
    // Returns how many stay.
    Result<std::uint64_t> remove_unneeded(Fiber& fiber, const std::vector<ObjectName>& names);

    TierParts& parts_;
    ObjectOwnership& ownership_;
    const UploadSerials& serials_;
    std::size_t ripe_count_ =
        0;  // of the directories whose deletion delay the last sweep had seen end
    MonoTime adoption_sweep_at_;
    bool has_skipped_ = false;  // an index that could not be read
};

}  // namespace mortar
