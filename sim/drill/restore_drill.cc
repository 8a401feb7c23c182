// The drill that restores a backup, with the slips that people make.
#include <algorithm>

#include "core/base/assert.h"
#include "core/replica/membership/image_guard.h"
#include "core/replica/membership/term_history.h"
#include "sim/base/phases.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/drill/drills.h"
#include "sim/drill/inventory.h"
#include "sim/drill/site.h"

namespace mortar::sim {
namespace {

constexpr const char* RESTORED_TOPIC = "drill";
constexpr ProducerId PURGED_PRODUCER{0xD1};

enum class Slip : std::uint8_t {
    NONE,
    LATE_NODE,          // the third starts after the others have taken messages
    ONE_AGAIN,          // one node of the running cluster is restored again
    TWO_AGAIN,          // two are restored again while the third is down
    TWO_AGAIN_RUNNING,  // the same while it runs
    TWO_DISK_COPIES,    // two go back to copies of their disks while the third is down
    HALF_REBUILT,       // two are restored again while the third has begun to fetch their data
    CLONED_NODE,        // one is replaced by its counterpart in a copy of the running cluster
};
constexpr Slip SLIPS[] = {Slip::NONE,
                          Slip::LATE_NODE,
                          Slip::ONE_AGAIN,
                          Slip::TWO_AGAIN,
                          Slip::TWO_AGAIN_RUNNING,
                          Slip::TWO_DISK_COPIES,
                          Slip::TWO_DISK_COPIES,
                          Slip::HALF_REBUILT,
                          Slip::CLONED_NODE};

bool has_saved_term(BrokerNode& broker, LeaderEpoch leader_epoch) {
    const Result<peer::Terms> history =
        decode_terms_file(broker.durable_image().read(TERMS_FILE_PATH, 0, UINT32_MAX));
    return history.ok() &&
           std::ranges::any_of(history->terms, [leader_epoch](const peer::TermRecord& term) {
               return term.is_established && term.leader_epoch >= leader_epoch;
           });
}

// What the restored cluster must know of the original.
struct Original {
    Inventory inventory;
    DrillCluster::Stored purged;  // the first message of PURGED_PRODUCER
};

class RestoredSite {
  public:
    RestoredSite(const DrillScene& scene, ByteVector archive)
        : scene_(scene),
          archive_(std::move(archive)),
          site_(scene),
          cluster_(site_.cluster()),
          brokers_(cluster_.brokers()) {
        share_store(brokers_);
        site_.leave_guarantees("the cluster begins with a backup");
    }

    Result<void> run(const Original& before) { return site_.finish(restore_and_serve(before)); }

  private:
    // Checker 153 sees what they delete there.
    void share_store(const DrillCluster::Brokers& brokers) const {
        if (const SimStore* store = scene_.cluster.brokers().front()->node().store())
            connect_to_store(brokers, store->bucket(), milliseconds(20));
    }

    Result<void> restore_and_serve(const Original& before) {
        const Slip slip = SLIPS[cluster_.rng().below(std::size(SLIPS))];
        BrokerNode& odd = *brokers_.at(cluster_.rng().below(brokers_.size()));
        const bool is_interrupted = cluster_.rng().one_in(2);
        for (const auto& broker : brokers_)
            MORTAR_TRY(is_interrupted && broker.get() == &odd ? restore_with_power_loss(*broker)
                                                              : restore(*broker));
        for (const auto& broker : brokers_) {
            if (broker.get() == &odd && slip == Slip::LATE_NODE) continue;
            cluster_.start(*broker);
            cluster_.wait(milliseconds(cluster_.rng().between(0, 1'000)));
        }
        const Inventory restored = MORTAR_TRY(take_inventory(cluster_));
        const std::string lost = first_difference(before.inventory, restored);
        MORTAR_TRY(cluster_.expect(lost.empty(), "a restore brings back " + lost));
        MORTAR_TRY(expect_deduplicated(before.purged));
        MORTAR_TRY(publish());
        if (slip == Slip::ONE_AGAIN) MORTAR_TRY(cluster_.await_healthy());
        if (slip == Slip::ONE_AGAIN) MORTAR_TRY(restore(odd));
        if (slip == Slip::LATE_NODE || slip == Slip::ONE_AGAIN) cluster_.start(odd);
        MORTAR_TRY(cluster_.await_healthy());
        if (slip == Slip::TWO_AGAIN || slip == Slip::TWO_AGAIN_RUNNING)
            MORTAR_TRY(restore_all_but(odd, slip == Slip::TWO_AGAIN_RUNNING));
        if (slip == Slip::TWO_DISK_COPIES) MORTAR_TRY(roll_back_all_but(odd));
        if (slip == Slip::HALF_REBUILT) MORTAR_TRY(restore_beside_half_rebuilt(odd));
        if (slip == Slip::CLONED_NODE) MORTAR_TRY(replace_follower_by_clone());
        cluster_.kill(*MORTAR_TRY(cluster_.await_healthy()));
        MORTAR_TRY(publish());
        return site_.expect_acknowledged();
    }

    // Leaves the node down.
    Result<void> restore(BrokerNode& broker) {
        cluster_.tell(broker.name() + " is restored");
        Site::power_off(broker);
        broker.node().disk().wipe();
        broker.on_wiped();
        return site_.restore(broker, archive_);
    }

    // The power fails once one of the directories has its first file. Unless the restore was complete, the broker must refuse
    // the directory, and the same command must succeed.
    Result<void> restore_with_power_loss(BrokerNode& broker) {
        constexpr const char* LATE_DIRECTORIES[] = {"topics", "metadata", "journal", "replica"};
        const char* directory = LATE_DIRECTORIES[cluster_.rng().below(std::size(LATE_DIRECTORIES))];
        MORTAR_SOMETIMES(true, "drill: a restore is interrupted");
        cluster_.tell(broker.name() + " loses power while it restores " + directory);
        broker.node().restart();
        bool has_ended = false;
        broker.node().scheduler().spawn("app.drill", [&](Fiber& fiber) {
            (void)Site::restore(fiber, broker, archive_);
            has_ended = true;
        });
        SimWorld& world = cluster_.world();
        while (!has_ended && broker.node().disk().durable_names(directory).empty() &&
               world.step(NEVER)) {
        }
        Site::power_off(broker);
        if (has_ended) return {};
        cluster_.start(broker);
        MORTAR_TRY(cluster_.await("a broker refuses a half-restored directory",
                                  HEALED_SERVICE_WITHIN, [&, has_exited = false]() mutable {
                                      return has_exited = has_exited || site_.take_exit(broker);
                                  }));
        Site::power_off(broker);
        return site_.restore(broker, archive_);
    }

    Result<void> expect_deduplicated(const DrillCluster::Stored& purged) {
        const DrillCluster::Stored again = MORTAR_TRY(
            cluster_.publish_first_of(PURGED_PRODUCER, purged.log, HEALED_SERVICE_WITHIN));
        return cluster_.expect(Got(again.sequence) == purged.sequence,
                               "a restored cluster recognizes a resent message that was purged");
    }

    Result<void> restore_all_but(BrokerNode& stray, bool does_stray_run) {
        MORTAR_SOMETIMES(true, "drill: an archive is restored again on two nodes");
        const DrillCluster::Stored of_stray = MORTAR_TRY(publish());
        site_.forget_acknowledged();
        MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(await_saved(stray, of_stray));
        if (!does_stray_run) cluster_.kill(stray);
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) MORTAR_TRY(restore(*broker));
        }
        return serve_beside(stray, of_stray);
    }

    Result<void> restore_beside_half_rebuilt(BrokerNode& stray) {
        MORTAR_SOMETIMES(true, "drill: a rebuild is interrupted, and the other two are restored");
        const DrillCluster::Stored of_stray = MORTAR_TRY(publish());
        site_.forget_acknowledged();
        MORTAR_TRY(cluster_.await_healthy());
        cluster_.kill(stray);
        // It fetches what the leader held at its election before it is installed.
        MORTAR_TRY(replace_leaders(1));
        MORTAR_TRY(publish());
        site_.forget_acknowledged();
        cluster_.start(stray, true);
        const MonoTime limit = cluster_.world().now() + CATCH_UP_WITHIN;
        for (std::uint64_t seen = 0; cluster_.world().step(limit);) {
            const std::uint64_t count = stray.node().disk().operation_count();
            if (std::exchange(seen, count) != count && has_synced(stray, of_stray)) break;
        }
        cluster_.kill(stray);
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) MORTAR_TRY(restore(*broker));
        }
        return serve_beside(stray, of_stray);
    }

    // The clone's history only extends this cluster's, which has had no election since the copy.
    Result<void> replace_follower_by_clone() {
        MORTAR_SOMETIMES(true, "drill: a node of a cloned cluster joins the original");
        cluster_.wait(STAMP_INTERVAL);
        BrokerNode& stray = cluster_.draw_other(*MORTAR_TRY(cluster_.await_healthy()));
        const auto clone = std::make_unique<Site>(scene_);
        const DrillCluster::Brokers& clones = clone->cluster().brokers();
        share_store(clones);
        clone->clone_disks_of(site_);
        MORTAR_TRY(clone->restart_all());
        const DrillCluster::Stored of_stray = MORTAR_TRY(clone->publish(RESTORED_TOPIC));
        BrokerNode& cloned_node = *clones.at(stray.index());
        // Until it has saved stamps of its peers.
        clone->cluster().wait(STAMP_INTERVAL * 4);
        MORTAR_TRY(clone->finish(clone->expect_acknowledged()));
        Site::power_off(cloned_node);
        cluster_.kill(stray);
        MORTAR_TRY(publish());
        const LeaderEpoch before =
            MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN))->replica_view().leader_epoch;
        stray.on_wiped();
        stray.node().disk().restore(cloned_node.node().disk().image());
        cluster_.start(stray);
        MORTAR_TRY(cluster_.await("the cluster forks from its clone", HEALED_SERVICE_WITHIN, [&] {
            return std::ranges::all_of(brokers_, [&](const auto& broker) {
                return broker.get() == &stray || has_saved_term(*broker, before.next());
            });
        }));
        MORTAR_TRY(expect_refused(stray, of_stray));
        cluster_.kill(stray);
        cluster_.start(stray, true);
        return {};
    }

    // The two histories have different numbers of elections, so that either may be in the later epoch.
    Result<void> roll_back_all_but(BrokerNode& stray) {
        MORTAR_SOMETIMES(true, "drill: two nodes go back to copies of their disks");
        std::vector<DiskState> copies;
        for (const auto& broker : brokers_) {
            cluster_.kill(*broker);
            copies.push_back(broker->node().disk().image());
        }
        for (const auto& broker : brokers_)
            cluster_.start(*broker);
        MORTAR_TRY(replace_leaders(cluster_.rng().below(3)));
        const DrillCluster::Stored of_stray =
            MORTAR_TRY(cluster_.publish(RESTORED_TOPIC, 0)).back();
        MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(await_saved(stray, of_stray));
        for (const auto& broker : brokers_) {
            cluster_.kill(*broker);
            if (broker.get() == &stray) continue;
            broker->on_wiped();
            broker->node().disk().restore(std::move(copies.at(broker->index())));
        }
        return serve_beside(stray, of_stray);
    }

    Result<void> replace_leaders(std::uint64_t count) {
        for (std::uint64_t i = 0; i < count; ++i)
            cluster_.restart(*MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN)));
        return {};
    }

    // A leader's own disk may be the last to have a record.
    Result<void> await_saved(BrokerNode& broker, const DrillCluster::Stored& record) {
        const LeaderEpoch leader_epoch = MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN))
                                             ->broker()
                                             ->replica_status()
                                             .leader_epoch;
        return cluster_.await("every node syncs a record and its term", HEALED_SERVICE_WITHIN, [&] {
            return has_synced(broker, record) && has_saved_term(broker, leader_epoch);
        });
    }

    // The other two nodes are down, and have lost what the stray node holds.
    Result<void> serve_beside(BrokerNode& stray, const DrillCluster::Stored& of_stray) {
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) cluster_.start(*broker);
        }
        MORTAR_TRY(replace_leaders(cluster_.rng().below(3)));
        const DrillCluster::Stored of_others = MORTAR_TRY(publish());
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) MORTAR_TRY(await_saved(*broker, of_others));
        }
        if (!stray.node().alive()) cluster_.start(stray);
        MORTAR_TRY(expect_refused(stray, of_stray));
        if (cluster_.rng().one_in(2)) {
            // What an operator may try on a node that is refused.
            MORTAR_TRY(site_.remove(stray, "replica/state"));
            cluster_.start(stray);
            MORTAR_TRY(expect_refused(stray, of_stray));
        }
        cluster_.kill(stray);
        cluster_.start(stray, true);
        return {};
    }

    Result<void> expect_refused(BrokerNode& stray, const DrillCluster::Stored& of_stray) {
        MORTAR_TRY(replace_leaders(1));
        MORTAR_TRY(publish());
        MORTAR_TRY(site_.expect_acknowledged());
        MORTAR_TRY(cluster_.await("a stray node starts", HEALED_SERVICE_WITHIN,
                                  [&stray] { return stray.is_ready(); }));
        MORTAR_TRY(cluster_.expect(
            Got(stray.broker()->replica_status().quorum_state) == QuorumState::READ_ONLY,
            "a node of another restore is refused"));
        return cluster_.expect(has_synced(stray, of_stray), "a refused node keeps its messages");
    }

    Result<DrillCluster::Stored> publish() { return site_.publish(RESTORED_TOPIC); }

    const DrillScene& scene_;
    ByteVector archive_;
    Site site_;
    DrillCluster& cluster_;
    const DrillCluster::Brokers& brokers_;
};

}  // namespace

Result<void> drill_restore(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_SOMETIMES(true, "drill: a backup is restored");
    const PartitionKey log{MORTAR_TRY(cluster.create_topic(RESTORED_TOPIC)), PartitionIndex(0)};
    Original before;
    MORTAR_TRY(cluster.await_healthy());
    before.purged =
        MORTAR_TRY(cluster.publish_first_of(PURGED_PRODUCER, log, HEALED_SERVICE_WITHIN));
    MORTAR_TRY(cluster.manage(RESTORED_TOPIC, {wire::ManageAction::PURGE, UINT8_MAX}));
    MORTAR_TRY(cluster.publish(RESTORED_TOPIC, 0));
    MORTAR_TRY(cluster.settle_one(RESTORED_TOPIC));
    MORTAR_TRY(cluster.publish(RESTORED_TOPIC, 0));
    before.inventory = MORTAR_TRY(take_inventory(cluster));
    const auto site = std::make_unique<RestoredSite>(scene, MORTAR_TRY(cluster.take_backup()));
    MORTAR_TRY(site->run(before));
    return cluster.delete_topic(RESTORED_TOPIC);
}

}  // namespace mortar::sim
