#include "sim/drill/site.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/backup/restore.h"
#include "sim/base/archive_source.h"
#include "sim/base/checker_names.h"
#include "sim/base/personality.h"
#include "sim/base/phases.h"
#include "sim/checkers/tier_checkers.h"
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

std::unique_ptr<RunOptions> site_options(const Params& params, std::uint64_t seed,
                                         FetchFrom source) {
    auto options = std::make_unique<RunOptions>();
    options->seed = seed;
    options->pins = params.all();
    options->pins["tiering"] = 0;
    options->pins["store_latency_ms"] = 20;
    options->pins["follower_fetch"] = std::to_underlying(source);
    return options;
}

}  // namespace

Site::Site(const DrillScene& scene, FetchFrom source)
    : Site(
          scene.cluster.world(), scene.params, scene.stacks, scene.cluster.rng().next(),
          [&outer = scene.cluster](const std::string& event) {
              outer.tell(std::string(SCRIPT_CLUSTER) + event);
          },
          source) {
    watch_ = std::make_unique<SiteWatch>(*state_);
    cluster_->tell("it is created");
}

Site::Site(SimWorld& outer_world, const Params& params, StackPool& stacks, std::uint64_t seed,
           const std::function<void(const std::string&)>& tell)
    : Site(outer_world, params, stacks, seed, tell, FetchFrom::LEADER) {}

Site::Site(SimWorld& outer_world, const Params& params, StackPool& stacks, std::uint64_t seed,
           const std::function<void(const std::string&)>& tell, FetchFrom source)
    : params_(params),
      stacks_(stacks),
      outer_world_(outer_world),
      options_(site_options(params, seed, source)),
      state_(std::make_unique<RunState>(
          *options_, stacks,
          [this](BrokerNode& broker, const Result<void>& ended) {
              exits_[broker.index()] =
                  broker.name() +
                  " stopped: " + (ended.ok() ? "without an error" : ended.error().to_string());
          })),
      world_(state_->world),
      brokers_(state_->brokers) {
    // A script may cause a fault at any time.
    state_->faults_end = NEVER;
    Rng speeds = world_.stream("run", "personality");
    world_.network().set_speed(net_speed(params));
    world_.set_wall_start_unix_ms(outer_world.wall_start_unix_ms() +
                                  static_cast<std::uint64_t>(outer_world.now().ns / 1'000'000));
    world_.set_log_sink(outer_world.log_sink());
    for (const auto& broker : brokers_) {
        broker->node().disk().set_speed(disk_speed(params, speeds));
        power_off(*broker);
        broker->on_wiped();
        broker->is_retired = broker->index() >= params["nodes"];
    }
    DrillCluster::Control control;
    control.run_while = [this](const std::function<bool()>& goes_on, MonoTime limit) {
        while (goes_on() && world_.step(limit)) {
        }
        if (goes_on()) world_.run_until(limit);
    };
    control.kill = power_off;
    control.start = [this](BrokerNode& broker, bool is_wiped) {
        if (is_wiped) {
            watch_->before_disk_replaced(broker);
            broker.node().disk().wipe();
            broker.on_wiped();
        }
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

std::shared_ptr<SimBucket> Site::add_store() {
    RunState& state = *state_;
    state.tier =
        std::make_shared<TierCheckers>(brokers_, state.params, state.view, state.history,
                                       state.durable_logs, state.checkers, state.violations);
    return state_->tier->bucket();
}

void Site::leave_guarantees(const std::string& why) {
    if (watch_ != nullptr && watch_->stop_judging_history())
        cluster_->tell("the guarantees end, because " + why);
}

void Site::excuse(int checker, const std::string& why) {
    cluster_->tell(checker_label(checker) + " is excused, because " + why);
    watch_->set_excused(checker, true);
}

void Site::end_excuse(int checker) {
    watch_->set_excused(checker, false);
}

void Site::excuse_given_up_messages() {
    for (const int checker : {2, 3, 30, 31, 32, 44, 47, 70})
        excuse(checker, "the operator gives up acknowledged messages");
}

void Site::note_bad_block(const BrokerNode& broker, const std::string& path) {
    watch_->on_edited(broker, path);
}

void Site::observe_disk(const BrokerNode& broker, OperationHook hook) {
    watch_->on_disk[broker.index()] = std::move(hook);
}

void Site::observe_peer_frames(std::function<void(const PeerFrameSent&)> on_frame) {
    watch_->on_peer_frame = std::move(on_frame);
}

void Site::clone_disks_of(Site& original) {
    leave_guarantees("the cluster begins with copies of another's disks");
    original.state_->view.clone = &world_;
    for (const auto& broker : original.brokers_) {
        DiskState copy = broker->node().disk().image();
        copy.lose_power({.kind = PowerImage::Kind::ALL});
        brokers_.at(broker->index())->node().disk().restore(std::move(copy));
    }
}

void Site::roll_back(BrokerNode& broker, DiskState image) {
    watch_->before_disk_replaced(broker);
    broker.node().disk().restore(std::move(image));
    broker.is_on_old_image = true;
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
    leave_guarantees("a backup is restored");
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
