#include "sim/run/ending.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/base/phases.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/observe/group_views.h"
#include "sim/workload/progress_workload.h"

namespace mortar::sim {
namespace {

using LocalStarts = std::map<PartitionKey, Sequence>;

LocalStarts local_starts_of(const ObjectWatch& objects) {
    LocalStarts starts;
    for (const auto& [log, partition] : objects.partitions())
        starts[log] = partition.state.local_after;
    return starts;
}

// The most objects that the local start of any one partition has passed since then.
std::int64_t most_objects_freed(const ObjectWatch& objects, const LocalStarts& before) {
    std::int64_t most = 0;
    for (const auto& [log, partition] : objects.partitions()) {
        const auto found = before.find(log);
        const std::uint64_t after = found == before.end() ? 0 : found->second.value;
        std::int64_t count = 0;
        for (const auto& [index_record, entry] : partition.entries) {
            if (entry.last > after && entry.last <= partition.state.local_after.value) ++count;
        }
        most = std::max(most, count);
    }
    return most;
}

}  // namespace

void Ending::run() {
    heal_and_drain();
    if (state_.tier) judge_object_storage();
    judge_removals();
    if (state_.is_cluster() && !state_.violations.any()) judge_replicas();
    if (!state_.violations.any() && drill_() && state_.is_cluster()) judge_replicas();
    if (!state_.violations.any()) stop_gracefully();
    if (!state_.violations.any()) look_for_the_last_time();
}

bool Ending::is_up() const {
    return serving() && all_serve() && !leaders_.seen_leader()->restart_asked;
}

void Ending::judge_service() {
    state_.run_while([this] { return !is_up(); }, state_.world.now() + HEALED_SERVICE_WITHIN);
    if (state_.violations.any()) return;
    judge_liveness(is_up(), "the broker serves within 30 s of the last fault", "it does not");
}

void Ending::heal_and_drain() {
    MORTAR_SOMETIMES(serving() && leaders_.seen_leader()->restart_asked,
                     "drain: the leader is restarting when the faults end");
    judge_service();
    if (is_changing_members_()) {
        state_.run_while(is_changing_members_, NEVER);
        judge_service();
    }
    if (state_.violations.any()) return;
    const MonoTime limit =
        state_.world.now() + DRAIN_WITHIN + ProgressWorkload::extra_time(state_.params);
    state_.run_while([this] { return !clients_.producers_done(); }, limit);
    if (state_.violations.any()) return;
    judge_liveness(clients_.producers_done(), "after the last fault every PUB is decided",
                   "producers still wait: " + all_fiber_names());
    state_.run_while([this] { return !drained(); }, limit);
    if (state_.violations.any()) return;
    judge_liveness(
        drained(), "after the last fault groups settle everything", drain_state(),
        leaders_.leader() == nullptr ? Subject{} : first_unsettled(*leaders_.leader()->broker()));
    if (state_.violations.any()) return;
    // The seen leader is as old as the last look, and a deposed leader lacks what its successor has acknowledged.
    BrokerNode& leading = *leaders_.leader();
    MORTAR_SOMETIMES(&leading != leaders_.seen_leader(), "drain: it ends just after a failover");
    // What a closed connection still had on its way may be published after this, when the consumers are gone.
    leaders_.logs().note(*leading.broker());
    leaders_.logs().show(leading, leading.cached_image());
    drained_ends_ = leaders_.logs().last_sequences();
    for (const std::string& failure : clients_.failures()) {
        state_.violations.report(13, "clients get through after every honest crash", failure);
    }
    clients_.finish_consumers();
    state_.run_while([this] { return !clients_.consumers_done(); },
                     state_.world.now() + LEAVE_WITHIN);
    if (state_.violations.any()) return;
    judge_liveness(clients_.consumers_done(), "consumers leave within 30 s", "they do not");
    const auto is_compacting = [this] {
        BrokerNode* now = leaders_.leader();
        return now == nullptr || is_ledger_moving(*now->broker()) || is_first_compaction_due(*now);
    };
    state_.run_while(is_compacting, state_.world.now() + HEALED_SERVICE_WITHIN);
    if (state_.violations.any()) return;
    judge_liveness(!is_compacting(), "a large ledger is compacted", "its old log stays");
}

void Ending::judge_object_storage() {
    // An upload that was abandoned during the faults may still arrive.
    state_.run_while([] { return true; }, state_.faults_end + STORE_LATENESS_MAX + seconds(1));
    const auto is_tidy = [this] {
        BrokerNode* leading = leaders_.leader();
        return leading != nullptr && state_.tier->is_tidy(leading->broker()->catalog());
    };
    // The objects of a partition are proved one at a time, each by two requests in a row, which take up to 1.5 times the store's
    // latency. Only objects whose records have left the disks extend the limit, so a stalled broker gains nothing.
    const Duration proof_time =
        milliseconds(static_cast<std::int64_t>(state_.params["store_latency_ms"])) * 3;
    const LocalStarts starts = local_starts_of(state_.tier->objects());
    const MonoTime base_limit = state_.world.now() + REMOVED_WITHIN;
    MonoTime limit = base_limit;
    while (!state_.violations.any() && state_.world.now() < limit && !is_tidy()) {
        state_.run_while([] { return true; }, std::min(limit, state_.world.now() + VIEW_EVERY * 2));
        if (state_.world.now() >= limit)
            limit = base_limit + proof_time * most_objects_freed(state_.tier->objects(), starts);
    }
    if (state_.violations.any()) return;
    judge_liveness(leaders_.leader() != nullptr, "a calm cluster has a leader", "nobody leads");
    if (!state_.violations.any()) state_.tier->judge_tidy(leaders_.leader()->broker()->catalog());
}

void Ending::judge_removals() {
    const MonoTime limit = state_.world.now() + REMOVED_WITHIN;
    while (!state_.violations.any() && state_.world.now() < limit && state_.removals->find_left())
        state_.run_while([] { return true; }, std::min(limit, state_.world.now() + VIEW_EVERY * 2));
    if (!state_.violations.any()) state_.removals->judge_removed();
}

bool Ending::drained() {
    BrokerNode* leading = serving() ? leaders_.leader() : nullptr;
    if (leading == nullptr) return false;
    if (!clients_.drains_groups()) return true;
    if (!is_drained(*leading->broker())) return false;
    MORTAR_SOMETIMES(!clients_.all_groups_joined(),
                     "drain: all is settled, but a group has not joined yet");
    return clients_.all_groups_joined();
}

// Later compactions also depend on the size of the cursors.
bool Ending::is_first_compaction_due(BrokerNode& leader) const {
    const LedgerGenerations& ledger = leader.broker()->catalog().ledger();
    if (ledger != LedgerGenerations{}) return false;
    const PartitionKey key = ledger_log(ledger.last);
    std::uint64_t bytes = 0;
    const auto count = [&bytes](const SeenRecord&, ByteSpan value) { bytes += value.size(); };
    (void)LogFollower(partition_folder(key.topic_id.value, key.partition.value), count)
        .advance(leader.cached_image());
    return bytes > state_.params["ledger_max_bytes"];
}

std::string Ending::drain_state() {
    BrokerNode* leading = leaders_.leader();
    if (leading == nullptr) return "nobody leads";
    return (clients_.all_groups_joined() ? "" : "not all groups have joined; ") +
           describe_groups(*leading->broker());
}

void Ending::judge_replicas() {
    const MonoTime limit = state_.world.now() + CATCH_UP_WITHIN;
    while (!state_.violations.any() && state_.world.now() < limit && !replicas_are_level())
        state_.run_while([] { return true; }, std::min(limit, state_.world.now() + VIEW_EVERY * 2));
    if (state_.violations.any()) return;
    judge_liveness(replicas_are_level(), "after the last fault every broker catches up",
                   "it does not: " + leaders_.logs().describe() + followers_behind());
    if (state_.violations.any() || !serving()) return;
    // The partitions are intact again. Only a start reads the metadata's files, so they may still be corrupt.
    std::erase_if(state_.view.rotten, [](const auto& copy) { return copy.second != METADATA_LOG; });
    MORTAR_SOMETIMES(!state_.view.rotten.empty(), "drain: corrupt metadata has not been read yet");
    leaders_.logs().compare();
}

bool Ending::replicas_are_level() {
    BrokerNode* leading = leaders_.leader();
    if (leading == nullptr) return false;
    leaders_.logs().note(*leading->broker());
    leaders_.logs().show(*leading, leading->cached_image());
    if (!leaders_.logs().are_level()) return false;
    MORTAR_SOMETIMES(!std::ranges::all_of(leading->broker()->replica_status().followers,
                                          &FollowerStatus::is_installed),
                     "drain: a follower's logs are long enough, but it is not installed");
    return followers_behind().empty();
}

std::string Ending::followers_behind() const {
    BrokerNode* leading = leaders_.leader();
    if (leading == nullptr) return "nobody leads; ";
    std::string text;
    for (const FollowerStatus& follower : leading->broker()->replica_status().followers) {
        if (follower.is_installed && follower.lag_records == 0) continue;
        text += fmt::format("node {} {}; ", follower.node_id.value,
                            follower.is_installed ? "lags" : "is not installed");
    }
    return text;
}

void Ending::stop_gracefully() {
    while (!all_stopped() && !state_.violations.any()) {
        judge_service();
        if (state_.violations.any()) return;
        look_();
        if (!serving()) continue;
        leaders_.logs().note(*leaders_.seen_leader()->broker());
        leaders_.logs().show(*leaders_.seen_leader(), leaders_.seen_leader()->cached_image());
        for (auto& checker : state_.checkers)
            checker->on_end(drained_ends_, clients_.groups());
        const std::uint64_t restarts = state_.report.broker_restarts;
        const auto went_down = [&] { return state_.report.broker_restarts != restarts; };
        for (BrokerNode* broker : present_brokers(state_.brokers)) {
            state_.tell(broker->name() + " is asked to stop");
            broker->stop();
        }
        state_.run_while([&] { return !went_down() && !all_stopped(); },
                         state_.world.now() + STOP_WITHIN);
        if (state_.violations.any()) continue;
        if (went_down()) {
            // The others come back as well: those that have stopped, and those that are about to.
            for (BrokerNode* broker : present_brokers(state_.brokers)) {
                if (!broker->node().alive()) continue;
                broker->restart_asked = true;
                if (broker->stopped.has_value()) supervisor_.start_again(*broker, milliseconds(5));
            }
            continue;
        }
        judge_liveness(all_stopped(), "a broker that is asked to stop ends", all_fiber_names());
    }
}

bool Ending::all_stopped() const {
    return std::all_of(state_.brokers.begin(), state_.brokers.end(), [](const auto& broker) {
        return broker->is_retired || broker->stopped.has_value();
    });
}

bool Ending::all_serve() const {
    return std::all_of(state_.brokers.begin(), state_.brokers.end(),
                       [](const auto& broker) { return broker->is_retired || broker->serving; });
}

void Ending::look_for_the_last_time() {
    for (BrokerNode* broker : present_brokers(state_.brokers)) {
        leaders_.logs().show(*broker, broker->durable_image());
        broker->serving = false;
    }
    state_.world.run_for(seconds(1));
    for (BrokerNode* broker : present_brokers(state_.brokers)) {
        SimNode& node = broker->node();
        const std::size_t sockets = state_.world.network().open_handles(node);
        judge_bound(node.scheduler().fiber_count() == 0, "fibers " + broker->fiber_names());
        judge_bound(sockets == 0, fmt::format("{} sockets", sockets));
        broker->drop_broker();
        judge_bound(node.disk().open_files() == 0,
                    fmt::format("{} files", node.disk().open_files()));
    }
}

std::string Ending::all_fiber_names() const {
    std::string text;
    for (BrokerNode* broker : present_brokers(state_.brokers))
        text += broker->fiber_names();
    return text;
}

void Ending::judge_liveness(bool kept, const char* promise, const std::string& seen,
                            const Subject& subject) {
    ++state_.report.checks[13];
    if (!kept) state_.violations.report(13, promise, seen, subject);
}

void Ending::judge_bound(bool kept, const std::string& seen) {
    ++state_.report.checks[12];
    if (!kept) state_.violations.report(12, "a stopped broker leaves nothing behind", seen);
}

}  // namespace mortar::sim
