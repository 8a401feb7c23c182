// ObjectConfirmer decides which records may leave the disks as far as the store is concerned, for one term of a leader.
// Shape:     until a claim covers an object, a copy of the data directories may take it for an abandoned upload, and an outdated
//            copy of the store may lack it unnoticed. So each object that has records on the disks is looked up once a claim covers
//            it, and is uploaded again if it is missing. If that is impossible, its partition keeps its local start until the
//            object is back, its messages are removed, or the operator accepts the loss.
// Suspends:  run.
// Invariant: an object is confirmed only by a request that was sent after a claim of this term that covers it was in the store.
//            A confirmation lasts for one ownership interval, except in a partition that a lost object holds.
#pragma once

#include <deque>
#include <map>
#include <string>

#include "core/tier/index_reading.h"
#include "core/tier/ownership.h"

namespace mortar {

class ObjectConfirmer {
  public:
    ObjectConfirmer(TierParts& parts, ObjectOwnership& ownership)
        : parts_(parts), ownership_(ownership) {}

    // Until the term ends.
    void run(Fiber& fiber);
    // The local start may move up to this sequence.
    Sequence confirmed_through(PartitionKey source) const;
    // The store has lost an object of that partition, so they are all looked up again.
    void doubt(PartitionKey source);
    // Call it before records leave the disks, which may be days after their objects were looked up.
    void doubt_if_old(PartitionKey source);
    // The objects that are in use now no longer hold a local start if they are lost.
    void accept_losses() { accepted_ = IndexEnds(parts_.catalog()); }
    // A sentence for the operator if a lost object holds a local start, or else empty.
    std::string loss() const;

  private:
    struct Progress {
        std::uint64_t generation = 0;  // of ClaimCover
        Sequence place = {};           // the last index record that is confirmed
        Sequence last = {};            // of its object
        MonoTime looked_at = NEVER;    // when the first object was confirmed
        bool is_doubted = false;
        MonoTime retry_at = {};
        std::string loss = {};
    };

    // Returns how many partitions it has visited.
    std::size_t find_jobs(Fiber& fiber);
    void work(Fiber& fiber);
    Result<void> confirm(Fiber& fiber, PartitionKey source, Progress& progress);
    Result<void> repair(Fiber& fiber, PartitionKey source, const IndexRecord& object,
                        Progress& progress);
    bool is_valid(const Progress& progress) const;
    // The last sequence that has left the disks. All have if the topic is gone.
    Sequence gone_through(PartitionKey source) const;

    TierParts& parts_;
    ObjectOwnership& ownership_;
    std::map<PartitionKey, Progress> progress_;  // entries go only while no job runs
    std::deque<PartitionKey> jobs_;
    bool has_more_ = false;  // a job has stopped early, so that the others get their turn
    IndexEnds accepted_;
};

}  // namespace mortar
