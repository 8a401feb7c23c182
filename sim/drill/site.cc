#include "sim/drill/site.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/backup/restore.h"
#include "sim/base/archive_source.h"
#include "sim/base/personality.h"
#include "sim/base/phases.h"
#include "sim/drill/site_watch.h"
#include "sim/trace/explain.h"

namespace mortar::sim {
namespace {

Result<void> remove_tree(Fiber& fiber, Disk& disk, const std::string& path) {
    if (const Result<std::vector<DirEntry>> entries = disk.list(fiber, path); entries.ok()) {
        for (const DirEntry& entry : *entries)
            MORTAR_TRY(remove_tree(fiber, disk, path + "/" + entry.name));
    }
    const Result<void> removed = disk.remove(fiber, path);
    return removed.is(ErrorCode::NOT_FOUND) ? Result<void>() : removed;
}

}  // namespace

Site::Site(const DrillScene& scene)
    : Site(scene.cluster.world(), scene.params, scene.stacks, scene.cluster.rng().next(),
           [&outer = scene.cluster](const std::string& event) {
               outer.tell(std::string(SCRIPT_CLUSTER) + event);
           }) {
    cluster_->tell("it is created");
}

Site::Site(SimWorld& outer_world, const Params& params, StackPool& stacks, std::uint64_t seed,
           const std::function<void(const std::string&)>& tell)
    : params_(params), stacks_(stacks), outer_world_(outer_world), world_(seed, stacks) {
    Rng speeds = world_.stream("run", "personality");
    world_.network().set_speed(net_speed(params));
    world_.set_wall_start_unix_ms(outer_world.wall_start_unix_ms() +
                                  static_cast<std::uint64_t>(outer_world.now().ns / 1'000'000));
    world_.set_log_sink(outer_world.log_sink());
    const std::size_t count = broker_count_of(params);
    for (std::size_t i = 0; i < count; ++i) {
        SimNode& node = world_.add_node(broker_name(i, count));
        node.disk().set_speed(disk_speed(params, speeds));
        brokers_.push_back(std::make_unique<BrokerNode>(
            node, i, params, [this](BrokerNode& broker, const Result<void>& ended) {
                exits_[broker.index()] =
                    broker.name() +
                    " stopped: " + (ended.ok() ? "without an error" : ended.error().to_string());
            }));
    }
    for (const auto& broker : brokers_) {
        power_off(*broker);
        broker->on_wiped();
        broker->is_retired = broker->index() >= params["nodes"];
    }
    watch_ = std::make_unique<SiteWatch>(world_, brokers_);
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
    control.tell = [this, tell](const std::string& event) {
        tell(fmt::format("after {} ms, {}", (world_.now() - MonoTime{}).to_ms(), event));
    };
    cluster_.emplace(world_, brokers_, std::move(control));
}

Site::~Site() {
    for (const auto& broker : brokers_)
        power_off(*broker);
    outer_world_.trace(world_.trace_hash());
}

void Site::power_off(BrokerNode& broker) {
    if (broker.node().alive()) broker.node().power_loss({});
    broker.on_down();
}

Result<void> Site::stop(BrokerNode& broker) {
    broker.stop();
    MORTAR_TRY(cluster_->await("a broker stops", STOP_WITHIN,
                               [&] { return exits_.contains(broker.index()); }));
    take_exit(broker);
    power_off(broker);
    return {};
}

Result<void> Site::remove(BrokerNode& broker, const std::string& path) {
    cluster_->tell(path + " is removed on " + broker.name());
    watch_->on_disk_edited();
    power_off(broker);
    broker.node().restart();
    Disk& disk = broker.node().disk();
    const std::size_t slash = path.rfind('/');
    const std::string parent = slash == std::string::npos ? "" : path.substr(0, slash);
    MORTAR_TRY(cluster_->call(broker.node(), path + " is removed", [&](Fiber& fiber) {
        const Result<void> removed = remove_tree(fiber, disk, path);
        return removed.ok() ? disk.sync_folder(fiber, parent) : removed;
    }));
    power_off(broker);
    return {};
}

Result<void> Site::restore(Fiber& fiber, BrokerNode& broker, ByteSpan archive,
                           const backup::RestoreOptions& restoring) {
    Env env = broker.node().env();
    BrokerOptions options = broker.options();
    if (broker.configure) broker.configure(options);
    const Config& config = options.config;
    MORTAR_TRY(backup::restore(fiber, env, config, archive_source(archive), nullptr, restoring));
    return {};
}

Result<void> Site::restore(BrokerNode& broker, ByteSpan archive,
                           const backup::RestoreOptions& restoring) {
    watch_->on_disk_edited();
    broker.node().restart();
    Result<void> restored =
        cluster_->call(broker.node(), "the archive is restored",
                       [&](Fiber& fiber) { return restore(fiber, broker, archive, restoring); });
    power_off(broker);
    return restored;
}

Result<void> Site::restart_all() {
    for (BrokerNode* broker : present_brokers(brokers_))
        cluster_->restart(*broker);
    MORTAR_TRY(cluster_->await_healthy());
    return {};
}

Result<void> Site::fail_over() {
    BrokerNode& leader = *MORTAR_TRY(cluster_->await_healthy());
    cluster_->kill(leader);
    MORTAR_TRY(cluster_->await_leader(HEALED_SERVICE_WITHIN));
    cluster_->start(leader);
    MORTAR_TRY(cluster_->await_healthy());
    return {};
}

Result<DrillCluster::Stored> Site::publish(const std::string& topic) {
    const DrillCluster::Stored stored = MORTAR_TRY(cluster_->publish(topic, 0)).back();
    acknowledged_.push_back(stored);
    return stored;
}

bool Site::holds_acknowledged(BrokerNode& broker) const {
    return std::ranges::all_of(acknowledged_, [&broker](const DrillCluster::Stored& each) {
        return has_synced(broker, each);
    });
}

Result<void> Site::expect_acknowledged() {
    return cluster_->await(
        "the leader has every acknowledged message", HEALED_SERVICE_WITHIN, [this] {
            return cluster_->leader() != nullptr && holds_acknowledged(*cluster_->leader());
        });
}

Result<void> Site::finish(const Result<void>& done) {
    MORTAR_TRY(watch_->verdict());
    if (exits_.empty()) return done;
    return cluster_->expect(false, "no broker exits, but " + exits_.begin()->second);
}

}  // namespace mortar::sim
