// Site: as many brokers again in a world of their own, for scripts that need a new cluster. It has the checkers of a run.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/backup/restore.h"
#include "sim/drill/drills.h"

namespace mortar::sim {

class SimBucket;
class SiteWatch;
struct RunOptions;
struct RunState;

class Site {
  public:
    // The brokers are down, and their disks empty. The spare ones are retired. Whatever the parameters say, they have no object
    // store until add_store, and only the leader serves Kafka consumers unless the script chooses another source.
    explicit Site(const DrillScene& scene, FetchFrom source = FetchFrom::LEADER);
    // For a copy of the run's cluster, which no checker watches.
    Site(SimWorld& outer_world, const Params& params, StackPool& stacks, std::uint64_t seed,
         const std::function<void(const std::string&)>& tell);
    ~Site();
    Site(const Site&) = delete;
    Site& operator=(const Site&) = delete;

    DrillCluster& cluster() { return *cluster_; }
    // For a further site like this one.
    DrillScene scene() { return {*cluster_, params_, stacks_, nullptr}; }
    // Gives the brokers a new object store from their next start on.
    std::shared_ptr<SimBucket> add_store();
    // The script is about to give the cluster a past that the checkers have not seen.
    // From then on they judge only the frames, and each disk on its own.
    void leave_guarantees(const std::string& why);
    // The script is about to do something legal that this one checker would take for a violation.
    void excuse(int checker, const std::string& why);
    void end_excuse(int checker);
    // Excuses the checkers that compare a log with what was acknowledged. Those of leaders, commits and deliveries go on.
    void excuse_given_up_messages();
    // The script makes a part of that file unreadable for good, which counts as corruption. Edits need no such call.
    void note_bad_block(const BrokerNode& broker, const std::string& path);
    // The checkers have the hooks of the disks and the network, so scripts use these. Null ends the calls.
    void observe_disk(const BrokerNode& broker, OperationHook hook);
    void observe_peer_frames(std::function<void(const PeerFrameSent&)> on_frame);

    static void power_off(BrokerNode& broker);
    // The original may share its store with this site. That leaves the guarantees here, but not there.
    void clone_disks_of(Site& original);
    // Puts a node that is down back to an image of its own disk.
    void roll_back(BrokerNode& broker, DiskState image);
    // A clean shutdown.
    Result<void> stop(BrokerNode& broker);
    // Removes a file or a directory tree, if it exists, and leaves the node down.
    Result<void> remove(BrokerNode& broker, const std::string& path);
    // Restores the archive on a node that is down, and cuts its power at once. That leaves the guarantees.
    Result<void> restore(BrokerNode& broker, ByteSpan archive,
                         const backup::RestoreOptions& restoring = {});
    static Result<void> restore(Fiber& fiber, BrokerNode& broker, ByteSpan archive,
                                const backup::RestoreOptions& restoring = {});
    // Both end with a healthy cluster. After fail_over, another node leads.
    Result<void> restart_all();
    Result<void> fail_over();

    // Publishes one message, which expect_acknowledged then looks for.
    Result<DrillCluster::Stored> publish(const std::string& topic);
    bool holds_acknowledged(BrokerNode& broker) const;
    Result<void> expect_acknowledged();
    void forget_acknowledged() { acknowledged_.clear(); }

    // Whether the broker has exited by itself since this was last asked.
    bool take_exit(const BrokerNode& broker) { return exits_.erase(broker.index()) > 0; }
    // Fails if a checker has found a violation, or there was an exit that nobody asked about.
    Result<void> finish(const Result<void>& done);

  private:
    Site(SimWorld& outer_world, const Params& params, StackPool& stacks, std::uint64_t seed,
         const std::function<void(const std::string&)>& tell, FetchFrom source);

    const Params& params_;
    StackPool& stacks_;
    SimWorld& outer_world_;  // whose trace hash covers this one's
    std::unique_ptr<RunOptions> options_;
    std::unique_ptr<RunState> state_;
    SimWorld& world_;
    const DrillCluster::Brokers& brokers_;
    std::unique_ptr<SiteWatch> watch_;  // null for a copy
    std::optional<DrillCluster> cluster_;
    std::vector<DrillCluster::Stored> acknowledged_;
    std::map<std::size_t, std::string> exits_;  // by broker
};

}  // namespace mortar::sim
