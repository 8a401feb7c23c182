// TierNode is what every node has of object storage, whether it leads or not: the counts of its requests, the list of topics
// that use the store, and the check that its store is the one that holds the cluster's objects.
// Shape:    a store is another one if it has no object of the cluster although readers need some, as after a slip in the prefix,
//           or if it lacks an object that the leader has just read. A cluster that does not use object storage causes no request.
//           Followers write nothing, so the check includes a write only while some node's writes fail.
// Suspends: what takes Fiber&.
#pragma once

#include <functional>
#include <memory>
#include <set>

#include "core/env/env.h"
#include "core/fiber/event.h"
#include "core/fiber/quota.h"
#include "core/meta/metadata_log.h"
#include "core/tier/metered_store.h"
#include "core/tier/store_access_watch.h"
#include "core/tier/store_witness.h"
#include "core/tier/tier_options.h"

namespace mortar {

class TierNode {
  public:
    struct Settings {
        TierOptions options;  // with object_bytes and delete_delay
        std::uint64_t upload_memory_bytes = 0;
        std::shared_ptr<MemoryAccount> memory = nullptr;
        std::function<ObjectOwner()> cluster_id;
        peer::StoreSite site = {};
    };

    // store: null if the node has none.
    TierNode(Env& env, const MetadataLog& metadata, MeteredStore* store, Settings settings);

    // Until it is cancelled.
    void run(Fiber& fiber);
    void on_applied(const Mutation& mutation);

    const TierOptions& options() const { return settings_.options; }
    Duration delete_delay() const { return *options().delete_delay; }
    void set_delete_delay(Duration delay) { settings_.options.delete_delay = delay; }
    ObjectOwner cluster_id() const { return settings_.cluster_id(); }
    const std::shared_ptr<Quota>& upload_memory() const { return upload_memory_; }
    const std::shared_ptr<MemoryAccount>& memory() const { return settings_.memory; }
    MonoTime request_deadline(std::uint64_t bytes = 0) const;

    // Those that have the setting or an index topic. It may lag behind the catalog by an interval, and name deleted topics.
    const std::set<TopicId>& topics() const { return topics_; }
    // Whether a topic uploads, or has objects.
    bool is_store_needed() const { return is_store_needed_; }
    // Notified when that becomes true.
    Event& store_needed() { return store_needed_; }

    StoreMatch match() const;
    peer::StoreAccess access() const { return access_.access(env_.clock.now()); }
    // As of the last check.
    bool has_right_store() const { return is_right_store_.value_or(false); }
    // Asks the store now. INVALID_CONFIG with the operator's sentence if it is another one, and the errors of ObjectStore.
    Result<void> check_store(Fiber& fiber);
    // As the leader: whether this node's store has the object.
    Result<bool> read_own_proof(Fiber& fiber, const ObjectProof& proof);
    // Whether all PUTs have failed for a while, as they do in a full store.
    bool are_puts_refused() const;
    StoreWitness& witness() { return witness_; }
    // Without the leader's part.
    TierStatus status() const;

  private:
    void follow_catalog();
    void watch(const Topic* topic);
    Result<bool> read_leaders_proof(Fiber& fiber, const ObjectProof& proof);
    Result<void> check_lacking(Fiber& fiber);
    Result<void> check_writing(Fiber& fiber, Rng& rng);
    bool has_cold_messages() const;
    std::string mismatch() const;
    void log_changes();

    Env& env_;
    const MetadataLog& metadata_;
    MeteredStore* store_;
    Settings settings_;
    std::shared_ptr<Quota> upload_memory_;
    StoreAccessWatch access_{settings_.options};
    MutationId followed_;  // topics_ reflects all mutations up to it
    MutationId weighed_;   // and is_store_needed_
    std::set<TopicId> topics_;
    bool is_store_needed_ = false;
    Event store_needed_;
    std::optional<bool> is_right_store_;
    std::optional<ObjectProof> lacking_;  // the leader's last object, if this node's store lacks it
    StoreWitness witness_{env_, settings_.site,
                          std::bind_front(&TierNode::read_leaders_proof, this)};
    std::string logged_mismatch_;
    bool is_outage_logged_ = false;
    bool has_probe_failed_ = false;
};

}  // namespace mortar
