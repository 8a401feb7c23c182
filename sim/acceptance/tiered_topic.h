// TieredTopic: a topic of one partition that uses the object store, on a scripted test's cluster. Each call runs the world until
// it is done.
// Errors: an expectation that is not met in time, or the broker's where a function says so.
#pragma once

#include "io-sim/sim_store.h"
#include "sim/acceptance/test_client.h"
#include "sim/drill/site.h"
#include "sim/image/seen_object.h"

namespace mortar::sim {

void set_store_outage(DrillCluster& cluster, StoreOutage outage);
// Of those that hold records.
std::set<std::string> object_names(const SimBucket& bucket);

class TieredTopic {
  public:
    static constexpr std::size_t VALUE_BYTES = 1'000;
    // For uploads, deletions and sweeps, with the simulator's intervals.
    static constexpr Duration WORK_WITHIN = seconds(40);

    TieredTopic(DrillCluster& cluster, std::string name)
        : cluster_(cluster), client_(cluster), name_(std::move(name)) {}

    const std::string& name() const { return name_; }
    PartitionKey log() const { return log_; }
    TestClient& client() { return client_; }
    Sequence last() const { return Sequence(digests_.size()); }

    Result<void> create(const TopicSettings& local_limits);
    // The same topic, in a copy of its cluster.
    void continue_from(const TieredTopic& original);
    Result<void> configure(const TopicSettings& settings);
    Result<void> publish(std::size_t count);
    // By the leader's catalog. It is empty while nobody leads.
    PartitionTier tier() const;
    Result<void> await_all_cold();
    // The index records that are in use, from the leader's disk.
    std::vector<SeenEntry> objects() const;

    // Reads until it has `last`, and compares each message with what was published. It returns the broker's errors.
    Result<void> read(Sequence first, Sequence last, Duration within = seconds(20));
    // Where that has stopped.
    Sequence next_to_read() const { return next_to_read_; }
    bool is_published_as(Sequence sequence, std::string_view value) const;

  private:
    DrillCluster& cluster_;
    TestClient client_;
    std::string name_;
    PartitionKey log_;
    std::vector<std::uint64_t> digests_;  // by sequence, from 1
    Sequence next_to_read_;
};

}  // namespace mortar::sim
