// ObjectConfirmer decides which records may leave the disks as far as the store is concerned, for one term of a leader.
// Shape:     before the first records of an object leave, the leader reads all of it, and later its end. It then asks the other voters
//            to read its end. It uploads a missing or corrupt object again. If that is impossible, the partition keeps its local
//            start until the object is back, its messages are removed, or the operator accepts the loss.
// Suspends:  what takes Fiber&.
// Invariant: an object counts as proved only for a short time after a majority of the voters, including the leader, has read it.
#pragma once

#include <deque>
#include <map>
#include <string>

#include "core/cold/object_index.h"
#include "core/tier/backoff.h"
#include "core/tier/ownership.h"

namespace mortar {

class ObjectConfirmer {
  public:
    ObjectConfirmer(TierParts& parts, const ObjectOwnership& ownership);

    // Until the term ends.
    void run(Fiber& fiber);
    // The records up to that sequence are uploaded, and should leave the disks. Call it in every round.
    void want(PartitionKey source, Sequence through);
    // The local start may move up to this sequence now.
    Sequence proved_through(PartitionKey source) const;
    // Uploads an object again that the leader's store lacks. OBJECT_MISSING says why that is impossible.
    Result<void> repair(Fiber& fiber, PartitionKey source, const ObjectEntry& entry);

    // The lost objects that hold local starts, and their messages that are still on the disks.
    LostObjects losses() const;
    // Exactly those no longer hold a local start.
    void accept_losses();
    // These two are sentences for the operator, or empty.
    std::string loss() const;
    std::string unproved() const;

  private:
    struct Proved {
        IndexedObject object;
        MonoTime asked_at;
    };
    struct Loss {
        std::shared_ptr<const ObjectEntry> entry;
        std::string text;
        bool is_accepted = false;
    };
    struct Progress {
        Sequence wanted = {};
        std::deque<Proved> proved = {};  // without a gap from the local start on
        bool has_job = false;
        StoreBackoff backoff = {};
        MonoTime retry_at = {};
        MonoTime failing_since = NEVER;
        std::string error = {};
        std::optional<Loss> loss = {};
        std::string read_whole = {};  // the last such object, so that a retry reads only its end
    };

    bool can_wait(PartitionKey source, const Progress& progress) const;
    void work(Fiber& fiber);
    Result<void> prove_wanted(Fiber& fiber, PartitionKey source, Progress& progress);
    // Returns the time from which the proof counts.
    Result<MonoTime> prove(Fiber& fiber, PartitionKey source, const ObjectEntry& entry,
                           Progress& progress);
    Result<bool> read_own(Fiber& fiber, PartitionKey source, const ObjectEntry& entry,
                          Progress& progress);
    Result<bool> read_whole(Fiber& fiber, const ObjectEntry& entry);
    bool is_valid(PartitionKey source, const Proved& proved) const;
    // The last sequence that has left the disks. All have if the topic is gone.
    Sequence gone_through(PartitionKey source) const;

    TierParts& parts_;
    const ObjectOwnership& ownership_;
    std::shared_ptr<Quota> read_memory_;
    std::map<PartitionKey, Progress> progress_;  // an entry stays while it has a job
    std::deque<PartitionKey> jobs_;
    Event job_added_;
};

}  // namespace mortar
