// The restored cluster has a world of its own, because the run's checkers would take it for the old one.
#include <algorithm>

#include "core/backup/restore.h"
#include "core/base/assert.h"
#include "sim/drill/drills.h"
#include "sim/drill/inventory.h"
#include "sim/run/personality.h"
#include "sim/run/phases.h"

namespace mortar::sim {
namespace {

constexpr const char* RESTORED_TOPIC = "drill";

enum class Slip : std::uint8_t {
    NONE,
    LATE_NODE,          // the third starts after the others have taken messages
    ONE_AGAIN,          // one node of the running cluster is restored again
    TWO_AGAIN,          // two are restored again while the third is down
    TWO_AGAIN_RUNNING,  // the same while it runs
};
constexpr std::uint64_t SLIP_COUNT = 5;

Result<Inventory> inventory_of(DrillCluster& cluster) {
    MORTAR_TRY(cluster.await("a leader has read the ledger", HEALED_SERVICE_WITHIN, [&cluster] {
        return cluster.leader() != nullptr && cluster.leader()->broker()->delivery()->is_loaded();
    }));
    return take_inventory(*cluster.leader());
}

class RestoredSite {
  public:
    RestoredSite(const DrillScene& scene, ByteVector archive)
        : archive_(std::move(archive)), world_(scene.cluster.rng().next(), scene.stacks) {
        Rng speeds = world_.stream("run", "personality");
        world_.network().set_speed(net_speed(scene.params));
        world_.set_wall_start_unix_ms(
            scene.cluster.world().wall_start_unix_ms() +
            static_cast<std::uint64_t>(scene.cluster.world().now().ns / 1'000'000));
        world_.set_log_sink(scene.cluster.world().log_sink());
        const std::size_t count = scene.cluster.brokers().size();
        for (std::size_t i = 0; i < count; ++i) {
            SimNode& node = world_.add_node(broker_name(i, count));
            node.disk().set_speed(disk_speed(scene.params, speeds));
            brokers_.push_back(std::make_unique<BrokerNode>(
                node, i, scene.params, [this](BrokerNode& broker, const Result<void>& ended) {
                    stopped_ = broker.name() + " stopped: " +
                               (ended.ok() ? "without an error" : ended.error().to_string());
                }));
        }
        DrillCluster::Control control;
        control.run_while = [this](const std::function<bool()>& goes_on, MonoTime limit) {
            while (goes_on() && world_.step(limit)) {
            }
            if (goes_on()) world_.run_until(limit);
        };
        control.kill = power_off;
        control.start = [](BrokerNode& broker, bool is_wiped) {
            if (is_wiped) broker.node().disk().wipe();
            if (is_wiped) broker.on_wiped();
            broker.node().restart();
            broker.start();
        };
        control.tell = [&outer = scene.cluster](const std::string& event) {
            outer.tell("restored site: " + event);
        };
        cluster_.emplace(world_, brokers_, std::move(control));
    }
    ~RestoredSite() {
        for (const auto& broker : brokers_)
            power_off(*broker);
    }
    RestoredSite(const RestoredSite&) = delete;
    RestoredSite& operator=(const RestoredSite&) = delete;

    Result<void> run(const Inventory& before) {
        Result<void> done = restore_and_serve(before);
        return stopped_.empty()
                   ? done
                   : cluster_->expect(false, "no restored broker stops, but " + stopped_);
    }

  private:
    static void power_off(BrokerNode& broker) {
        if (broker.node().alive()) broker.node().power_loss({});
        broker.on_down();
    }

    Result<void> restore_and_serve(const Inventory& before) {
        DrillCluster& cluster = *cluster_;
        const auto slip = static_cast<Slip>(cluster.rng().below(SLIP_COUNT));
        BrokerNode& odd = *brokers_.at(cluster.rng().below(brokers_.size()));
        for (const auto& broker : brokers_)
            MORTAR_TRY(restore(*broker));
        for (const auto& broker : brokers_) {
            if (broker.get() == &odd && slip == Slip::LATE_NODE) continue;
            cluster.start(*broker);
            cluster.wait(milliseconds(cluster.rng().between(0, 1'000)));
        }
        const Inventory restored = MORTAR_TRY(inventory_of(cluster));
        const std::string lost = first_difference(before, restored);
        MORTAR_TRY(cluster.expect(lost.empty(), "a restore brings back " + lost));
        MORTAR_TRY(publish());
        if (slip == Slip::ONE_AGAIN) MORTAR_TRY(cluster.await_healthy());
        if (slip == Slip::ONE_AGAIN) MORTAR_TRY(restore(odd));
        if (slip == Slip::LATE_NODE || slip == Slip::ONE_AGAIN) cluster.start(odd);
        MORTAR_TRY(cluster.await_healthy());
        if (slip == Slip::TWO_AGAIN || slip == Slip::TWO_AGAIN_RUNNING)
            MORTAR_TRY(restore_all_but(odd, slip == Slip::TWO_AGAIN_RUNNING));
        cluster.kill(*MORTAR_TRY(cluster.await_healthy()));
        MORTAR_TRY(publish());
        return expect_acknowledged();
    }

    // Leaves the node down.
    Result<void> restore(BrokerNode& broker) {
        cluster_->tell(broker.name() + " is restored");
        power_off(broker);
        broker.node().disk().wipe();
        broker.on_wiped();
        broker.node().restart();
        Env env = broker.node().env();
        const Config config = broker.options().config;
        ByteSpan rest = archive_;
        const backup::Source source = [&rest](Fiber&, MutableByteSpan into) -> Result<std::size_t> {
            const std::size_t count = std::min(into.size(), rest.size());
            std::ranges::copy(rest.first(count), into.begin());
            rest = rest.subspan(count);
            return count;
        };
        const auto job = [&](Fiber& fiber) -> Result<void> {
            MORTAR_TRY(backup::restore(fiber, env, config, source));
            return {};
        };
        MORTAR_TRY(cluster_->call(broker.node(), "the archive is restored", job));
        power_off(broker);
        return {};
    }

    Result<void> restore_all_but(BrokerNode& stray, bool does_stray_run) {
        DrillCluster& cluster = *cluster_;
        MORTAR_SOMETIMES(true, "drill: an archive is restored again on two nodes");
        const std::vector<DrillCluster::Stored> of_stray = std::exchange(acknowledged_, {});
        // A leader's own disk may be the last to have a record.
        MORTAR_TRY(cluster.await("every node syncs a record", HEALED_SERVICE_WITHIN,
                                 [&] { return has_synced(stray, of_stray.back()); }));
        if (!does_stray_run) cluster.kill(stray);
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) MORTAR_TRY(restore(*broker));
        }
        for (const auto& broker : brokers_) {
            if (broker.get() != &stray) cluster.start(*broker);
        }
        MORTAR_TRY(publish());
        if (!does_stray_run) cluster.start(stray);
        cluster.restart(*MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN)));
        MORTAR_TRY(publish());
        MORTAR_TRY(expect_acknowledged());
        MORTAR_TRY(
            cluster.expect(stray.broker()->replica_status().quorum_state == QuorumState::READ_ONLY,
                           "a node of another restore is refused"));
        MORTAR_TRY(cluster.expect(has_synced(stray, of_stray.back()),
                                  "a refused node keeps its messages"));
        cluster.kill(stray);
        cluster.start(stray, true);
        return {};
    }

    Result<void> publish() {
        const auto stored = MORTAR_TRY(cluster_->publish(RESTORED_TOPIC, 0));
        acknowledged_.insert(acknowledged_.end(), stored.begin(), stored.end());
        return {};
    }

    Result<void> expect_acknowledged() {
        return cluster_->await("the leader has every message acknowledged since the restore",
                               HEALED_SERVICE_WITHIN, [this] {
                                   BrokerNode* leader = cluster_->leader();
                                   return leader != nullptr &&
                                          std::ranges::all_of(
                                              acknowledged_,
                                              [leader](const DrillCluster::Stored& each) {
                                                  return has_synced(*leader, each);
                                              });
                               });
    }

    ByteVector archive_;
    SimWorld world_;
    DrillCluster::Brokers brokers_;
    std::optional<DrillCluster> cluster_;
    std::vector<DrillCluster::Stored> acknowledged_;  // in the cluster that serves
    std::string stopped_;
};

}  // namespace

Result<void> drill_restore(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_SOMETIMES(true, "drill: a backup is restored");
    MORTAR_TRY(cluster.create_topic(RESTORED_TOPIC));
    MORTAR_TRY(cluster.publish(RESTORED_TOPIC, 0));
    MORTAR_TRY(cluster.settle_one(RESTORED_TOPIC));
    MORTAR_TRY(cluster.publish(RESTORED_TOPIC, 0));
    const Inventory before = MORTAR_TRY(inventory_of(cluster));
    const auto site = std::make_unique<RestoredSite>(scene, MORTAR_TRY(cluster.take_backup()));
    MORTAR_TRY(site->run(before));
    return cluster.delete_topic(RESTORED_TOPIC);
}

}  // namespace mortar::sim
