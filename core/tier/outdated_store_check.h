// OutdatedStoreCheck tells an outdated copy of the store from the right one, when the cluster's latest claim is not there.
// Shape:    a claim is written before records leave the disks, so a copy that lacks some of those lacks the latest claim too.
//           But so does the right store, if a leader died before it wrote its claim. The check therefore asks for the newest
//           object of each partition that readers need. After an error it goes on where it was.
// Errors:   OBJECT_MISSING with the operator's sentence; those of ObjectStore and ObjectIndex.
// Suspends: run.
#pragma once

#include <string>
#include <vector>

#include "core/tier/tier_parts.h"

namespace mortar {

class OutdatedStoreCheck {
  public:
    explicit OutdatedStoreCheck(TierParts& parts) : parts_(parts) {}

    // It considers only the objects in those directories.
    Result<void> run(Fiber& fiber, const std::vector<ObjectOwner>& directories);
    void reset();
    // A sentence for the operator, from a run that has found the store outdated until one succeeds.
    const std::string& finding() const { return finding_; }

  private:
    Result<void> check(Fiber& fiber, PartitionKey key, const std::vector<ObjectOwner>& directories);
    // The newest sequence that readers take from the store, or 0.
    Sequence last_cold(PartitionKey key) const;

    TierParts& parts_;
    PartitionKey next_ = {};
    std::string finding_;
};

}  // namespace mortar
