#include "sim/run/cluster_copy.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "core/client/admin.h"
#include "core/client/producer.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/drill/inventory.h"
#include "sim/workload/archive.h"

namespace mortar::sim {
namespace {

constexpr Duration COPY_TICK = milliseconds(50);
constexpr Duration REAL_NEED_LEASE = seconds(604'800);
// A leader acts for so long on what it read before.
constexpr Duration LOOK_LIFETIME = milliseconds(1'500);
constexpr std::string_view LISTS_OF_NEEDS = "needs/";

void keep_lists_for_a_week(BrokerNode& broker) {
    broker.configure = [earlier = broker.configure](BrokerOptions& options) {
        if (earlier) earlier(options);
        options.tier.need_lease = REAL_NEED_LEASE;
    };
}

bool needs_object(BrokerNode& leader, const std::string& name) {
    for (const auto& [topic_id, topic] : leader.broker()->catalog().topics()) {
        for (std::uint16_t i = 0; i < static_cast<std::uint16_t>(topic.tier.partitions.size());
             ++i) {
            if (!name.contains(fmt::format("/data/{}/{}/", topic_id.value, i))) continue;
            for (const SeenEntry& entry : read_index(leader, topic, i)) {
                if (entry.name == name)
                    return entry.last > topic.retention.trimmed_through(i).value;
            }
        }
    }
    return false;
}

}  // namespace

ClusterCopy::ClusterCopy(RunState& state)
    : state_(state),
      bucket_(*state.tier->bucket()),
      checkers_(std::exchange(bucket_.observer, std::bind_front(&ClusterCopy::on_request, this))),
      rng_(state.world.stream("run", "copy")) {
    for (const auto& broker : state_.brokers)
        keep_lists_for_a_week(*broker);
    bucket_.never_lost = LISTS_OF_NEEDS;
    state_.world.after(milliseconds(rng_.between(0, (state_.faults_end - MonoTime{}).to_ms() / 2)),
                       [this] { tick(); });
}

ClusterCopy::~ClusterCopy() {
    bucket_.observer = nullptr;
    state_.view.clone = nullptr;
}

void ClusterCopy::tick() {
    if (state_.world.now() >= state_.faults_end) return stop();
    state_.world.after(COPY_TICK, [this] { tick(); });
    const bool has_source =
        state_.restores_copy() ? !state_.latest_archive.empty() : !cold_partitions(state_).empty();
    if (!site_ && has_source) start();
    if (!site_) return;
    for (const auto& broker : state_.brokers) {
        // What it reads there says nothing about the shared store.
        if (broker->node().store()->is_astray()) informed_at_.erase(broker->name());
    }
    SimWorld& world = site_->cluster().world();
    is_running_ = true;
    world.run_until(std::max(world.now(), MonoTime{} + (state_.world.now() - MonoTime{}) - lead_));
    is_running_ = false;
    judge_deletions(*site_);
    if (rng_.one_in(100)) disturb(*site_);
}

void ClusterCopy::start() {
    lead_ = state_.world.now() - MonoTime{};
    Site& site =
        site_.emplace(state_.world, state_.params, state_.stacks, rng_.next(),
                      [this](const std::string& event) { state_.tell("the copy: " + event); });
    DrillCluster& cluster = site.cluster();
    connect_to_store(cluster.brokers(), state_.tier->bucket(),
                     milliseconds(static_cast<std::int64_t>(state_.params["store_latency_ms"])));
    if (!state_.restores_copy()) {
        clone_disks(site);
    } else if (!restore_backup(site)) {
        return site_.reset();
    }
    for (const auto& broker : cluster.brokers()) {
        keep_lists_for_a_week(*broker);
        broker->node().restart();
        broker->start();
    }
    SimNode& node = cluster.world().add_node("operator");
    node.scheduler().spawn("app.operator",
                           [this, &node](Fiber& fiber) { (void)operate(fiber, node); });
}

void ClusterCopy::stop() {
    if (site_) state_.tell("the copy of the cluster is stopped");
    site_.reset();
    state_.view.clone = nullptr;
    bucket_.never_lost.clear();
}

void ClusterCopy::clone_disks(Site& site) {
    MORTAR_SOMETIMES(true, "copy: a clone shares the store");
    state_.tell("a copy of the cluster starts from copies of the disks");
    state_.view.clone = &site.cluster().world();
    for (const auto& broker : state_.brokers) {
        DiskState disk = broker->node().disk().image();
        disk.close_all();
        disk.lose_power({.kind = PowerImage::Kind::ALL});
        site.cluster().brokers().at(broker->index())->node().disk().restore(std::move(disk));
    }
}

bool ClusterCopy::restore_backup(Site& site) {
    MORTAR_SOMETIMES(true, "copy: a restored cluster shares the store");
    state_.tell("a copy of the cluster is restored from the latest backup");
    for (const auto& broker : site.cluster().brokers()) {
        const Result<void> restored = site.restore(*broker, state_.latest_archive);
        if (restored.ok()) continue;
        state_.violations.report(RESTORE_CHECKER, "a complete backup can be restored",
                                 restored.error().to_string());
        return false;
    }
    return true;
}

// A restart of all nodes leaves a list that the copy no longer knows as its own.
void ClusterCopy::disturb(Site& site) {
    const DrillCluster::Brokers& brokers = site.cluster().brokers();
    const BrokerNode* leader = site.cluster().leader();
    const bool strikes_all = rng_.one_in(4);
    for (const auto& broker : brokers) {
        if (!strikes_all && broker.get() != leader) continue;
        Site::power_off(*broker);
        broker->node().restart();
        broker->start();
    }
}

// The copy gets objects of its own, and may come to need none of those that it shares.
Result<void> ClusterCopy::operate(Fiber& fiber, SimNode& node) {
    const client::ClientEnv env = client::client_env(node.env());
    const client::LinkOptions link = site_->cluster().link_options();
    client::Producer producer(env, link);
    producer.start();
    for (std::int64_t left = rng_.between(0, 40); left > 0; --left)
        (void)producer.publish(fiber, Archive::TOPIC, "", fmt::format("{:.<400}", left));
    MORTAR_TRY(
        env.scheduler.sleep_until(fiber, env.clock.now() + milliseconds(rng_.between(0, 4'000))));
    if (rng_.one_in(3)) {
        (void)client::delete_topic(fiber, env, producer.link(), Archive::TOPIC, NEVER);
    } else if (rng_.one_in(2)) {
        (void)client::manage(fiber, env, producer.link(), Archive::TOPIC,
                             {wire::ManageAction::PURGE, 0, {.drops_unsettled = true}}, NEVER);
    }
    producer.close(fiber);
    return {};
}

void ClusterCopy::on_request(const StoreEvent& event) {
    checkers_(event);
    if (!site_) return;
    if (&event.node->world() != &state_.world) {
        if (event.op == StoreEvent::Op::PUT && event.name.starts_with(LISTS_OF_NEEDS))
            lists_.insert(event.name);
        return;
    }
    const std::string& broker = event.node->name();
    if (event.op == StoreEvent::Op::GET && event.stage == StoreEvent::Stage::ANSWERED &&
        !event.error && lists_.contains(event.name)) {
        MORTAR_SOMETIMES(true, "copy: the original reads what its copy needs");
        informed_at_.try_emplace(broker, state_.world.now() + LOOK_LIFETIME);
    }
    const auto informed = informed_at_.find(broker);
    if (event.op == StoreEvent::Op::REMOVE && event.stage == StoreEvent::Stage::SENT &&
        is_data_object(event.name) && informed != informed_at_.end() &&
        informed->second <= state_.world.now() && !event.node->store()->is_astray())
        unjudged_.push_back({broker, event.name});
}

// What the copy needs now, it has needed ever since the object was stored.
void ClusterCopy::judge_deletions(Site& site) {
    BrokerNode* leader = site.cluster().leader();
    if (leader == nullptr || !state_.view.clocks_keep_margin) return;
    for (const Deletion& deletion : std::exchange(unjudged_, {})) {
        MORTAR_SOMETIMES(true, "copy: the original deletes an object beside it");
        if (needs_object(*leader, deletion.object))
            state_.violations.report(153, "no cluster deletes an object that its copy needs",
                                     deletion.broker + " deletes " + deletion.object);
    }
}

}  // namespace mortar::sim
