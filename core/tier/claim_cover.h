// ClaimCover knows which objects the leader's claim in the store covers, and decides when those that it does not are worth a PUT.
// Shape:    a claim covers the objects that were in use when it was committed. A copy of the data directories either knows the
//           claim, and then has their index records, or takes it for a rival's. So no copy sweeps a covered object.
// Suspends: nothing.
#pragma once

#include <map>
#include <vector>

#include "core/tier/tier_parts.h"

namespace mortar {

// PartitionTier::index_last of every partition, as of one moment.
class IndexEnds {
  public:
    IndexEnds() = default;
    explicit IndexEnds(const Catalog& catalog);

    Sequence of(PartitionKey source) const;

  private:
    std::map<TopicId, std::vector<Sequence>> ends_;
};

class ClaimCover {
  public:
    explicit ClaimCover(const TierParts& parts) : parts_(parts) {}

    // A claim is in the store that was proposed after that moment.
    void on_written(IndexEnds ends);
    // The claim has gone from the store, so nothing that was seen there before can be trusted.
    void revoke();
    // No claim counts before that time.
    void suspend_until(MonoTime time) { counts_from_ = time; }
    // The disks cannot wait for more objects to share the next claim.
    void hurry() { is_urgent_ = true; }

    // Call it once in each interval.
    bool is_claim_due();
    // The last record of the partition's index log that is covered.
    Sequence covered_through(PartitionKey source) const;
    // It changes with each revocation.
    std::uint64_t generation() const { return generation_; }
    Event& grown() { return grown_; }

  private:
    std::uint64_t uncovered_count() const;

    const TierParts& parts_;
    IndexEnds ends_;
    std::uint64_t generation_ = 0;
    MonoTime counts_from_;
    bool is_urgent_ = false;
    std::uint64_t uploaded_count_ = 0;
    MonoTime uploaded_at_;  // when that count was first seen
    MonoTime repaid_at_;    // when the allowance of claims for few objects is whole again
    Event grown_;
};

}  // namespace mortar
