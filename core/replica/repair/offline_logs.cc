#include "core/replica/repair/offline_logs.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/fiber/deadline.h"
#include "core/replica/repair/offline_mark.h"
#include "core/replica/repair/surviving_replicas.h"

namespace mortar {
namespace {

constexpr Duration OFFLINE_CHECK_INTERVAL = seconds(1);
// Replicas that are corrupt in different places repair each other in several rounds.
constexpr Duration UNREPAIRED_PATIENCE = seconds(5);
// Each election interrupts the other partitions.
constexpr Duration OFFLINE_ELECTION_SPACING = seconds(5);
// Each attempt reads a segment on every node.
constexpr Duration MERGE_PAUSE_MAX = seconds(30);

auto survey_subject(const ReplicatedLog& log) {
    return std::tuple(log.trimmed(), log.end(), log.faulty_from());
}

Error retry_because(const std::string& reason) {
    return make_error(ErrorCode::QUORUM_LOST, reason + ": retry");
}

void leave_to_operator(ReplicatedLogs& logs, PartitionKey key) {
    ReplicatedLog* log = logs.find(key);
    if (log != nullptr && log->is_offline()) log->set_needs_operator(true);
}

}  // namespace

OfflineLogs::OfflineLogs(Env& env, const ReplicaOptions& options, PromiseStore& store,
                         ReplicatedLogs& logs, peer::PeerRoster* peers, PeerRequests* requests,
                         Mutex& reconciling, std::function<LeaderRole*()> serving)
    : env_(env),
      options_(options),
      store_(store),
      logs_(logs),
      peers_(peers),
      requests_(requests),
      reconciling_(reconciling),
      serving_(std::move(serving)),
      fibers_(env.scheduler) {}

void OfflineLogs::start() {
    if (const std::vector<PartitionKey> keys = marked_logs(); !keys.empty())
        set_offline_logs(logs_, keys);
}

void OfflineLogs::on_offline() {
    if (std::exchange(is_running_, true)) return;
    fibers_.spawn("replica.offline", [this](Fiber& fiber) { run(fiber); });
    fibers_.spawn("replica.offline", [this](Fiber& fiber) { run_merges(fiber); });
}

void OfflineLogs::run(Fiber& fiber) {
    do {
        const std::vector<PartitionKey> keys = marked_logs();
        std::erase_if(surveys_, [&keys](const auto& each) {
            return !std::ranges::binary_search(keys, each.first);
        });
        for (const PartitionKey key : keys) {
            const ReplicatedLog* log = logs_.find(key);
            if (log == nullptr || !log->is_offline() || log->is_closed() || own_replica(key))
                continue;
            const Result<void> surveyed = survey(fiber, key);
            if (surveyed.is(ErrorCode::CANCELLED)) return;
            if (surveyed.ok()) continue;
            env_.log.warn("offline_log_not_read",
                          {{"log", log_name(key)}, {"reason", surveyed.error().to_string()}});
            if (needs_operator(claims_of(key), options_.nodes.size()).value_or(false))
                leave_to_operator(logs_, key);
        }
        send_report(keys);
        judge_outlooks();
        if (LeaderRole* leader = serving_(); leader != nullptr && needs_election(*leader))
            call_election(*leader, "a log is to go offline, or an offline one is complete");
    } while (
        env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, OFFLINE_CHECK_INTERVAL)).ok());
}

void OfflineLogs::run_merges(Fiber& fiber) {
    std::map<PartitionKey, Merge> merges;
    std::set<PartitionKey> last_hopes;  // by the reports, only a merge can bring these back
    while (env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, OFFLINE_CHECK_INTERVAL))
               .ok()) {
        std::map<PartitionKey, Merge> earlier = std::exchange(merges, {});
        const std::set<PartitionKey> earlier_hopes = std::exchange(last_hopes, {});
        for (const PartitionKey key : marked_logs()) {
            Merge& attempts = merges[key] = earlier[key];
            if (needs_operator(claims_of(key), options_.nodes.size()).value_or(false)) {
                last_hopes.insert(key);
                // Clients wait for this attempt, and earlier ones may have come before the peers could serve them.
                if (!earlier_hopes.contains(key)) attempts.due = {};
            }
            const Result<void> merged = merge(fiber, key, attempts);
            if (merged.is(ErrorCode::CANCELLED)) return;
            if (!merged.ok() && last_hopes.contains(key)) leave_to_operator(logs_, key);
        }
    }
}

// Repairs one segment. The log is then read again, which finds the next corrupt one.
Result<void> OfflineLogs::merge(Fiber& fiber, PartitionKey key, Merge& attempts) {
    const ReplicatedLog* log = logs_.find(key);
    if (log == nullptr || log->is_closed() || log->availability() != Availability::VERIFIED ||
        !log->faulty_from() || reconciling_.is_locked() || env_.clock.now() < attempts.due)
        return {};
    SurvivorSources sources{logs_, requests_, store_.promised_epoch(), {}};
    for (const NodeId node : options_.other_nodes())
        sources.peers.push_back({node});
    Result<void> merged = repair_corrupt_part(fiber, sources, key, nullptr);
    if (merged.ok()) {
        env_.log.info("replicas_merged", {{"log", log_name(key)}});
        attempts = {};
    } else {
        attempts.pause = std::clamp(attempts.pause * 2, OFFLINE_CHECK_INTERVAL, MERGE_PAUSE_MAX);
        attempts.due = env_.clock.now() + attempts.pause;
    }
    return merged;
}

SurvivorSources OfflineLogs::survivor_sources(PartitionKey key) const {
    SurvivorSources sources{logs_, requests_, store_.promised_epoch(), {}, true};
    const std::vector<ReplicaClaim> claims = claims_of(key);
    const ReplicatedLog* log = logs_.find(key);
    for (const NodeId node : options_.other_nodes()) {
        const auto claim = std::ranges::find(claims, node, &ReplicaClaim::node_id);
        sources.peers.push_back({node, log != nullptr && claim != claims.end() &&
                                           claim->end.leader_epoch == log->end().leader_epoch});
    }
    return sources;
}

std::vector<PartitionKey> OfflineLogs::marked_logs() const {
    std::vector<PartitionKey> keys;
    for (const LogMark& mark : store_.marks()) {
        if (is_offline_mark(mark.faulty_from)) keys.push_back(mark.log);
    }
    return keys;
}

Result<void> OfflineLogs::survey(Fiber& fiber, PartitionKey key) {
    const Sequence lost_through = MORTAR_TRY(logs_.find_last_lost(fiber, env_, key));
    ReplicatedLog* log = logs_.find(key);
    if (log == nullptr) return {};
    surveys_.insert_or_assign(key, Survey{survey_subject(*log), lost_through});
    if (log->is_offline()) log->set_availability(Availability::VERIFIED);
    return {};
}

// Nothing until the replica has been read as it is now.
std::optional<peer::OfflineReplica> OfflineLogs::own_replica(PartitionKey key) const {
    const ReplicatedLog* log = logs_.find(key);
    if (log != nullptr && log->is_unopenable())
        return peer::OfflineReplica{key, {}, peer::NOT_OPENED, {}, {}};
    const auto found = surveys_.find(key);
    if (log == nullptr || log->is_closed() || log->availability() == Availability::OFFLINE ||
        found == surveys_.end() || found->second.of != survey_subject(*log))
        return std::nullopt;
    LogMark mark = store_.mark_of(key);
    if (options_.is_single()) mark.faulty_from = OfflineMark{store_.installed_epoch()}.encode();
    if (!is_offline_mark(mark.faulty_from)) return std::nullopt;
    return peer::OfflineReplica{key, log->end(), report_offline(*log, mark).faulty_from,
                                log->faulty_from().value_or(log->end().last.next()),
                                found->second.lost_through};
}

void OfflineLogs::send_report(const std::vector<PartitionKey>& keys) const {
    const NodeId leader = store_.promised_to();
    // An empty report replaces the last one.
    if (store_.is_blank() || leader == options_.self || !is_connected(*peers_, leader)) return;
    peer::Offline report{store_.installed_epoch(), {}};
    for (const PartitionKey key : keys) {
        if (const auto replica = own_replica(key)) report.replicas.push_back(*replica);
    }
    peer::PeerChannel* channel = peers_->channel(leader, peer::Lane::BULK);
    if (channel != nullptr) channel->send_message(report);
}

std::vector<ReplicaClaim> OfflineLogs::claims_of(PartitionKey key) const {
    std::vector<ReplicaClaim> claims;
    if (serving_() == nullptr) return claims;
    const LeaderRole& leader = *serving_();
    const ReplicatedLog* log = logs_.find(key);
    const Sequence committed =
        log != nullptr && lacks_committed_records(*log) ? log->known_committed() : Sequence(0);
    const auto add = [&](NodeId node, const peer::OfflineReplica& replica) {
        ReplicaClaim& claim = claims.emplace_back(ReplicaClaim::of(
            node, leader.leader_epoch(),
            {key, replica.end, {}, peer::CopyState::FAULTY_UNCERTAIN, replica.mark}));
        claim.lost_from = replica.lost_from;
        claim.lost_through = replica.lost_through;
        // Its node may not know that it is incomplete.
        if (replica.end.last < committed) claim.is_uncertain = claim.is_unknown = true;
    };
    if (const auto own = own_replica(key)) add(options_.self, *own);
    for (const FollowerStatus& follower : leader.followers()) {
        const auto report = reports_.find(follower.node_id);
        if (!follower.is_installed || report == reports_.end() ||
            report->second.leader_epoch != leader.leader_epoch())
            continue;
        const auto& replicas = report->second.replicas;
        const auto found = std::ranges::lower_bound(replicas, key, {}, &peer::OfflineReplica::log);
        if (found != replicas.end() && found->log == key) add(follower.node_id, *found);
    }
    return claims;
}

void OfflineLogs::on_report(NodeId node, peer::Offline report) {
    reports_[node] = std::move(report);
    judge_outlooks();
}

// Clients are told to retry until it is certain that retrying is futile.
void OfflineLogs::judge_outlooks() {
    if (serving_() == nullptr) return;
    for (const PartitionKey key : serving_()->offline_logs()) {
        ReplicatedLog* log = logs_.find(key);
        if (log == nullptr) continue;
        const std::optional<bool> is_needed = needs_operator(claims_of(key), options_.nodes.size());
        MORTAR_SOMETIMES(!is_needed, "offline: a log waits for the report of a node");
        // Replicas that are corrupt in different places need no operator, so the end of this node's survey or merge decides.
        const bool may_merge =
            !options_.is_single() && !log->is_closed() && (log->faulty_from() || !own_replica(key));
        if (is_needed && !(*is_needed && may_merge)) log->set_needs_operator(*is_needed);
    }
}

bool OfflineLogs::needs_election(const LeaderRole& leader) const {
    // A log that a majority cannot open commits nothing. Offline, it is reported as such.
    for (const auto& [node, report] : reports_) {
        for (const peer::OfflineReplica& replica : report.replicas) {
            const ReplicatedLog* log = logs_.find(replica.log);
            if (log != nullptr && !log->is_offline() &&
                options_.is_majority(
                    std::ranges::count(claims_of(replica.log), false, &ReplicaClaim::is_open)))
                return true;
        }
    }
    // The leader's replica was the best one, so no repair will bring what it lacks. Offline, that can be given up. Without the votes
    // of all nodes, the election would leave no leader.
    const bool are_all_present =
        std::ranges::all_of(leader.followers(), [this](const FollowerStatus& follower) {
            return follower.is_installed && is_connected(*peers_, follower.node_id);
        });
    const auto is_short = [this](PartitionKey key) {
        const ReplicatedLog* log = logs_.find(key);
        return log != nullptr && !log->is_offline() && lacks_committed_records(*log);
    };
    if (!options_.is_single() && are_all_present && std::ranges::any_of(logs_.keys(), is_short))
        return true;
    return std::ranges::any_of(leader.offline_logs(), [this](PartitionKey key) {
        return logs_.find(key) != nullptr &&
               choose_complete(claims_of(key), options_.nodes.size()) != nullptr;
    });
}

void OfflineLogs::call_election(LeaderRole& leader, const char* reason) {
    if (env_.clock.now() < may_call_election_at_) return;
    may_call_election_at_ = env_.clock.now() + OFFLINE_ELECTION_SPACING;
    env_.log.info("election_called", {{"reason", reason}});
    leader.request_election();
}

void OfflineLogs::on_repair_ended(PartitionKey key, const Result<void>& result) {
    LeaderRole* leader = serving_();
    if (leader == nullptr) return unrepaired_since_.clear();
    const std::vector<FollowerStatus> followers = leader->followers();
    // The election must find a second faulty replica, or hear all nodes. Otherwise it would leave no leader.
    const bool is_hopeless = std::ranges::any_of(followers,
                                                 [this](const FollowerStatus& each) {
                                                     return each.is_installed &&
                                                            each.needs_repair &&
                                                            is_connected(*peers_, each.node_id);
                                                 }) &&
                             (result.is(ErrorCode::DAMAGED) ||
                              (result.is(ErrorCode::IN_SYNC_REPLICAS_NOT_ENOUGH) &&
                               std::ranges::all_of(followers, &FollowerStatus::is_installed)));
    if (!is_hopeless) {
        unrepaired_since_.erase(key);
        return;
    }
    const MonoTime now = env_.clock.now();
    if (now < unrepaired_since_.try_emplace(key, now).first->second + UNREPAIRED_PATIENCE) return;
    unrepaired_since_.clear();
    call_election(*leader, "no follower can repair a log of the leader");
}

Result<GiveUpPlan> OfflineLogs::plan(Fiber& fiber, PartitionKey key, Sequence committed) {
    // Reading a large replica takes longer than a client waits, so its retry must find the result.
    if (options_.is_single() && !own_replica(key)) MORTAR_TRY(survey(fiber, key));
    if (serving_() == nullptr) return retry_because("the leader is changing");
    for (const NodeId node : options_.other_nodes()) {
        if (is_connected(*peers_, node)) continue;
        return make_error(
            ErrorCode::DIVERGENT_COMMITTED,
            fmt::format("node {} may hold the lost messages, but is down: start it first",
                        node.value));
    }
    const std::vector<ReplicaClaim> claims = claims_of(key);
    if (claims.size() < options_.nodes.size())
        return retry_because("not all nodes have opened and read their replicas yet");
    if (choose_complete(claims, claims.size()) != nullptr)
        return retry_because("a replica is complete, and the partition is coming back");
    for (const ReplicaClaim& claim : claims) {
        if (!claim.is_open) {
            return make_error(
                ErrorCode::DIVERGENT_COMMITTED,
                fmt::format(
                    "node {} cannot open its replica: repair its directory, or move that aside",
                    claim.node_id.value));
        }
        if (claim.is_readable || claim.lost_through > Sequence(0)) continue;
        // Only bytes between its records may be corrupt. In a cluster, a merge repairs that.
        if (options_.is_single() &&
            repair_corrupt_part(fiber, survivor_sources(key), key, nullptr).ok())
            return retry_because("no record is lost, and the partition is being repaired");
        return make_error(ErrorCode::DIVERGENT_COMMITTED,
                          fmt::format("the files on node {} are complete again: restart it",
                                      claim.node_id.value));
    }
    return plan_give_up(claims, committed);
}

Result<void> OfflineLogs::prepare(NodeId keeper) {
    if (keeper == options_.self) return {};
    if (LeaderRole* leader = serving_()) leader->request_hand_over(keeper);
    return retry_because(fmt::format("node {} has the best replica, and takes over", keeper.value));
}

Result<void> OfflineLogs::trim(Fiber& fiber, PartitionKey key, const GiveUpPlan& plan,
                               LeaderEpoch leader_epoch) {
    MORTAR_ASSERT(plan.node_id == options_.self);
    if (plan.through > Sequence(0))
        MORTAR_TRY(logs_.discard_through(fiber, env_, key, {plan.through, leader_epoch}));
    env_.log.warn("records_given_up",
                  {{"log", log_name(key)}, {"through", std::to_string(plan.through.value)}});
    return {};
}

Result<void> OfflineLogs::give_up(Fiber& fiber, PartitionKey key, Sequence last,
                                  LeaderEpoch leader_epoch,
                                  const std::function<Result<void>(Fiber&)>& make_whole) {
    // With it, this node stays installed in that epoch.
    const Mutex::Guard guard = MORTAR_TRY(reconciling_.lock(fiber));
    if (serving_() == nullptr || store_.installed_epoch() != leader_epoch)
        return retry_because("the leader is changing");
    const Result<void> made = make_whole(fiber);
    // It fails if files have returned or gone since the survey.
    surveys_.erase(key);
    MORTAR_TRY(made);
    ReplicatedLog* log = logs_.find(key);
    // A single node takes new records as soon as its log is intact.
    if (log == nullptr || log->faulty_from() || log->end().last < last ||
        (log->end().last > last && !options_.is_single()))
        return retry_because("the replica has changed");
    MORTAR_TRY(log->make_durable(fiber));
    // Without its mark it counts as installed in this epoch, and all other replicas are from earlier ones.
    MORTAR_TRY(store_.forget(fiber, key));
    if (serving_() != nullptr && !options_.is_single()) serving_()->request_election();
    return {};
}

}  // namespace mortar
