#include "sim/state/cluster_watch.h"

#include <algorithm>

#include "sim/checkers/checkers.h"
#include "sim/checkers/compaction_checker.h"
#include "sim/checkers/model_checker.h"
#include "sim/checkers/tier_checkers.h"

namespace mortar::sim {
namespace {

// A process has one hook for alarms, and a script's cluster exists beside that of its run.
std::vector<ClusterWatch*> g_cluster_watches;

}  // namespace

ClusterWatch::ClusterWatch(RunState& state, Watched watched, Events events)
    : state_(state),
      watched_(watched),
      events_(std::move(events)),
      wire_(state.world, state.brokers, state.view, state.checkers,
            {[this] { leaders_.view_replicas(); }, events_.on_peer_frame}) {
    for (const auto& broker : state.brokers)
        watch_disk(*broker);
    add_checkers(watched == Watched::SCRIPT || state.options.scenario != nullptr);
    g_cluster_watches.push_back(this);
    set_alarm_hook(dispatch_alarm);
}

ClusterWatch::~ClusterWatch() {
    std::erase(g_cluster_watches, this);
    if (g_cluster_watches.empty()) set_alarm_hook(nullptr);
}

void ClusterWatch::add_checkers(bool has_outside_clients) {
    state_.checkers.push_back(make_model_checker(state_.brokers, state_.params, state_.view,
                                                 *state_.queues, has_outside_clients,
                                                 state_.violations));
    add_disk_checker(make_block_checker(state_.params, state_.violations));
    add_disk_checker(make_order_checker(state_.view, state_.violations));
    add_disk_checker(make_switch_checker(state_.view, state_.durable_logs, state_.violations));
    add_disk_checker(make_snapshot_checker(state_.violations));
    if (!state_.is_cluster()) return;
    add_disk_checker(make_mark_checker(state_.violations));
    add_disk_checker(make_corruption_checker(state_.violations));
    state_.view.has_deleted = [this](std::size_t broker, PartitionKey key) {
        return state_.brokers[broker]->has_deleted(key);
    };
    state_.view.applied = [this](std::size_t broker) { return state_.brokers[broker]->applied(); };
    state_.checkers.push_back(make_vote_checker(state_.view, state_.violations));
    for (auto& checker : make_replica_checkers(state_.view, state_.violations))
        state_.checkers.push_back(std::move(checker));
    for (auto& checker : make_election_checkers(state_.view, state_.violations))
        state_.checkers.push_back(std::move(checker));
}

void ClusterWatch::watch_disk(BrokerNode& broker) {
    DiskWatchEvents events;
    events.tell = [this](const std::string& event) { state_.tell(event); };
    events.on_crashed = events_.on_crashed;
    events.on_rewritten = [this, &broker](const std::string& path) {
        on_rewritten(broker.index(), path);
    };
    events.on_done = [this, &broker](const DiskOperation& done) { on_disk(broker, done); };
    events.on_truncated = [this, &broker](const std::string& path) {
        if (watched_ == Watched::RUN && log_of_path(path))
            state_.rare_watch.on_truncated(broker.index());
    };
    disks_.push_back(std::make_unique<DiskWatch>(broker.node(), state_.options, state_.report,
                                                 state_.violations, std::move(events)));
}

void ClusterWatch::add_disk_checker(std::unique_ptr<DiskChecker> checker) {
    disk_checkers_.push_back(checker.get());
    state_.checkers.push_back(std::move(checker));
}

void ClusterWatch::on_disk(BrokerNode& broker, const DiskOperation& done) {
    for (DiskChecker* checker : disk_checkers_)
        checker->on_disk(broker, done);
    if (state_.tier) state_.tier->on_disk(broker, done);
    const bool is_sync = done.op == DiskOp::SYNC_DATA || done.op == DiskOp::SYNC_FOLDER;
    if (state_.probe && is_sync)
        state_.probe->on_synced(broker.name(), broker.durable_image(), std::string(done.path));
    if (done.op == DiskOp::WRITE) state_.trims.on_written(broker, done.path);
    if (events_.on_disk) events_.on_disk(broker, done);
    if (is_sync && done.path == "replica" && state_.view.members) state_.view.members->look();
    if (broker.is_on_old_image && done.op == DiskOp::SYNC_FOLDER && done.path == "replica" &&
        !std::ranges::contains(broker.node().disk().durable_names("replica"), "state"))
        broker.is_on_old_image = false;
    if (done.op != DiskOp::SYNC_FOLDER && done.op != DiskOp::RENAME) return;
    const auto key = log_of_folder(done.path);
    if (!key) return;
    if (done.op == DiskOp::RENAME) state_.trims.on_log_removed(broker);
    for (auto& checker : state_.checkers) {
        if (done.op == DiskOp::RENAME) {
            checker->on_log_removed(broker.index(), *key);
        } else {
            checker->on_log_folder_synced(broker.index(), *key);
        }
    }
}

void ClusterWatch::on_rewritten(std::size_t broker, const std::string& path) {
    const auto key = log_of_path(path);
    const auto base = base_of_segment(path);
    if (state_.probe && key && base)
        state_.probe->on_rewritten(state_.brokers[broker]->name(), *key, *base);
    if (!key || !base) return;
    corruptions_.on_segment_rewritten(broker, *key, path);
    for (auto& checker : state_.checkers)
        checker->on_log_rewritten(broker, *key);
}

void ClusterWatch::dispatch_alarm(const void* log, Alarm alarm, std::string_view detail) {
    for (ClusterWatch* watch : g_cluster_watches) {
        for (const auto& broker : watch->state_.brokers) {
            if (&broker->node().env().log == log) watch->on_alarm(*broker, alarm, detail);
        }
    }
}

void ClusterWatch::on_alarm(BrokerNode& broker, Alarm alarm, std::string_view detail) {
    if (broker.is_ready()) corruptions_.before_recovery(broker);
    for (auto& checker : state_.checkers)
        checker->on_alarm(broker.index(), alarm, detail);
}

void ClusterWatch::look() {
    wire_.end_dead_connections();
    leaders_.look();
    state_.trims.note_offices();
}

void ClusterWatch::on_idle() {
    for (auto& checker : state_.checkers)
        checker->on_idle();
}

void ClusterWatch::on_down(BrokerNode& broker) {
    leaders_.on_down(broker);
    state_.trims.look();
    corruptions_.before_recovery(broker);
    disks_[broker.index()]->on_down();
}

void ClusterWatch::after_broker_dropped() {
    for (auto& checker : state_.checkers)
        checker->on_broker_down();
    wire_.end_dead_connections();
}

}  // namespace mortar::sim
