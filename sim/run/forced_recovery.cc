#include "sim/run/forced_recovery.h"

#include <algorithm>
#include <utility>

#include "core/base/assert.h"
#include "core/node/addresses.h"
#include "core/node/data_folder.h"
#include "core/node/spare_disk.h"
#include "core/replica/election/forced_election.h"
#include "core/replica/membership/member_changes.h"
#include "sim/checkers/synced_copies.h"
#include "sim/state/fault_plan.h"

namespace mortar::sim {
namespace {

constexpr Duration FORCED_RECOVERY_POLL = milliseconds(100);
// In a shorter run, the command would come after the faults.
constexpr Duration FORCED_RUN_MIN = seconds(20);
constexpr Duration SURVIVOR_SYNCS_WITHIN = milliseconds(300);
constexpr int DISK_COMPARISONS_MAX = 3;

std::uint64_t last_durable_sequence(BrokerNode& broker, PartitionKey log) {
    LogFollower reader(partition_folder(log.topic_id.value, log.partition.value));
    (void)reader.advance(broker.durable_image());
    return reader.records().empty() ? 0 : reader.records().rbegin()->first;
}

std::vector<PartitionKey> logs_in_catalog(const Catalog& catalog) {
    std::vector<PartitionKey> logs;
    for (const auto& [topic_id, topic] : catalog.topics()) {
        for (std::uint16_t i = 0; i < topic.partition_count; ++i)
            logs.push_back({topic_id, PartitionIndex(i)});
    }
    logs.push_back(ledger_log(catalog.ledger().first));
    logs.push_back(ledger_log(catalog.ledger().last));
    return logs;
}

}  // namespace

bool ForcedRecovery::is_wanted(const RunState& state) {
    return state.params[state.changes_members() ? "forced_members" : "forced_election"] != 0 &&
           state.is_cluster() && state.has_faults() && state.options.scenario == nullptr &&
           faults_last(state.params) >= FORCED_RUN_MIN;
}

ForcedRecovery::ForcedRecovery(RunState& state, FaultRunner& faults, DamageBudget& budget,
                               OldImages& old_images, std::function<void(SimNode&)> on_down)
    : state_(state),
      faults_(faults),
      budget_(budget),
      old_images_(old_images),
      on_down_(std::move(on_down)),
      rng_(state.world.stream("run", "forced_recovery")) {
    // The members need the rest of the run to change.
    const Duration span =
        (state.faults_end - state.world.now()) / (state.changes_members() ? 4 : 2);
    give_up_at_ = state.world.now() + span + span / 2;
    state.world.after(milliseconds(rng_.between(span.to_ms() / 3, span.to_ms())),
                      [this] { choose_survivor(); });
}

bool ForcedRecovery::is_sound(BrokerNode& broker) const {
    const Result<Promise> promise =
        decode_promise(broker.durable_image().read("replica/state", 0, UINT32_MAX));
    return promise.ok() && promise->marks.empty() && budget_.damaged() != &broker &&
           !faults_.has_lost_disk(broker.node()) &&
           !state_.view.corruptions.has_file(broker.index());
}

bool ForcedRecovery::may_survive(BrokerNode& broker) const {
    const ReplicaView view = broker.replica_view();
    return view.is_leader && view.lease_until > view.now && state_.view.clocks_keep_margin &&
           is_sound(broker) && choose_keepers(broker);
}

std::optional<BrokerSet> ForcedRecovery::choose_keepers(const BrokerNode& survivor) const {
    BrokerSet keepers;
    if (state_.changes_members() || state_.params["forced_election"] == 2) return keepers;
    for (const auto& broker : state_.brokers) {
        keepers[broker->index()] = broker.get() != &survivor && is_sound(*broker);
        if (keepers.count() == state_.brokers.size() / 2) return keepers;
    }
    return std::nullopt;
}

void ForcedRecovery::choose_survivor() {
    if (state_.world.now() > give_up_at_) {
        is_pending_ = false;
        return;
    }
    const auto found = std::ranges::find_if(
        state_.brokers, [this](const auto& broker) { return may_survive(*broker); });
    if (found == state_.brokers.end() || old_images_.is_rolling_back()) {
        state_.world.after(FORCED_RECOVERY_POLL, [this] { choose_survivor(); });
        return;
    }
    survivor_ = found->get();
    keepers_ = choose_keepers(*survivor_).value();
    logs_ = logs_in_catalog(survivor_->broker()->catalog());
    applied_ = survivor_->applied();
    state_.tell("all voters but " + survivor_->name() + " fail");
    budget_.set_reserved(true);
    // A copy from before a forced election is refused, instead of being rebuilt.
    old_images_.forget_copy();
    const BrokerSet voters = state_.view.present_voters();
    for (const auto& broker : state_.brokers) {
        if (!voters[broker->index()] || broker.get() == survivor_) continue;
        others_.push_back(broker.get());
        take_down(*broker);
    }
    state_.world.after(SURVIVOR_SYNCS_WITHIN, [this] { compare_disks(DISK_COMPARISONS_MAX); });
}

// The leader's logs have held every committed record, so it is enough to compare their ends.
bool ForcedRecovery::has_all_of(BrokerNode& other) const {
    for (MutationId id = applied_;
         id == applied_ || is_mutation_on_disk(state_.view, other.index(), id); id = id.next()) {
        if (!is_mutation_on_disk(state_.view, survivor_->index(), id)) return false;
    }
    return std::ranges::all_of(logs_, [&](PartitionKey log) {
        return last_durable_sequence(other, log) <= last_durable_sequence(*survivor_, log);
    });
}

void ForcedRecovery::compare_disks(int tries_left) {
    if (std::ranges::all_of(others_, [this](BrokerNode* other) { return has_all_of(*other); })) {
        take_down(*survivor_);
        faults_.bring_back(survivor_->node(), milliseconds(20));
        state_.view.forced = {survivor_->index(), state_.changes_members()};
        return run_command();
    }
    if (tries_left > 1) {
        state_.world.after(SURVIVOR_SYNCS_WITHIN,
                           [this, tries_left] { compare_disks(tries_left - 1); });
        return;
    }
    MORTAR_SOMETIMES(true, "forced election: the survivor lacks records, so the others return");
    for (BrokerNode* other : std::exchange(others_, {}))
        release(*other, milliseconds(20));
    budget_.set_reserved(false);
    state_.world.after(seconds(3), [this] { choose_survivor(); });
}

// The operator repeats the command when a fault has interrupted it.
void ForcedRecovery::run_command() {
    if (has_forced_) return start_survivor();
    SimNode& node = survivor_->node();
    if (node.alive() && command_life_ != node.life()) {
        command_life_ = node.life();
        node.scheduler().spawn("operator", [this](Fiber& fiber) {
            has_forced_ = force_leader(fiber).ok();
            if (!has_forced_) command_life_.reset();
        });
    }
    state_.world.after(FORCED_RECOVERY_POLL, [this] { run_command(); });
}

// The steps of tools/programs/cli/force_leader.cc.
Result<void> ForcedRecovery::force_leader(Fiber& fiber) {
    Env env = survivor_->node().env();
    const Config config = survivor_->options().config;
    const std::unique_ptr<DataFolder> locked =
        MORTAR_TRY(DataFolder::open(fiber, env, config, false));
    Promise promise = MORTAR_TRY(load_promise(fiber, env.disk)).value();
    if (state_.changes_members()) {
        promise.membership = MORTAR_TRY(
            keep_only(promise.membership.value_or(configured_members(config)), {config.node_id}));
    }
    SpareDisk disk(env.disk, env.disk, env.log);
    disk.spares().load(fiber);
    return permit_forced_election(fiber, disk, std::move(promise));
}

void ForcedRecovery::start_survivor() {
    state_.tell("an election is forced on " + survivor_->name());
    release(*survivor_, milliseconds(rng_.between(20, 1'000)));
    for (BrokerNode* other : others_) {
        if (state_.changes_members()) other->is_removed = true;
        if (keepers_[other->index()]) release(*other, milliseconds(rng_.between(20, 1'000)));
    }
    if (!state_.changes_members() && keepers_.none()) replace_lost_disks();
    is_pending_ = false;
    await_recovery();
}

void ForcedRecovery::replace_lost_disks() {
    for (BrokerNode* other : others_) {
        if (keepers_[other->index()]) continue;
        release(*other, milliseconds(rng_.between(500, 2'000)));
        faults_.lose_disk(other->node());
    }
}

void ForcedRecovery::await_recovery() {
    const bool leads = !has_led_ && std::ranges::any_of(state_.brokers, [](const auto& broker) {
        return broker->replica_view().is_leader;
    });
    has_led_ = has_led_ || leads;
    // If blank nodes came sooner, they could complete the majority, and a keeper that had not voted would be refused.
    if (leads && keepers_.any()) replace_lost_disks();
    MORTAR_SOMETIMES(leads && !state_.changes_members(),
                     "forced election: the remaining nodes go on");
    MORTAR_SOMETIMES(leads && state_.changes_members(),
                     "members: a forced election leaves one node");
    const BrokerSet voters = state_.view.present_voters();
    const auto is_ready = [voters](const auto& broker) {
        return !voters[broker->index()] || broker->is_healthy();
    };
    const bool is_changing = state_.view.members && state_.view.members->present().membership &&
                             state_.view.members->present().membership->is_changing();
    if (voters.count() < 3 || is_changing || !std::ranges::all_of(state_.brokers, is_ready)) {
        state_.world.after(FORCED_RECOVERY_POLL, [this] { await_recovery(); });
        return;
    }
    state_.tell("the cluster has recovered from its forced election");
    state_.view.forced.reset();
    budget_.set_reserved(false);
}

void ForcedRecovery::take_down(BrokerNode& broker) {
    broker.is_retired = true;
    cut_power(broker);
}

void ForcedRecovery::release(BrokerNode& broker, Duration delay) {
    cut_power(broker);
    broker.is_retired = false;
    faults_.bring_back(broker.node(), delay);
}

void ForcedRecovery::cut_power(BrokerNode& broker) {
    const bool was_alive = broker.node().alive();
    if (broker.node().powered()) broker.node().power_loss({});
    if (was_alive) on_down_(broker.node());
}

}  // namespace mortar::sim
