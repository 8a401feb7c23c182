#include "core/replica/replication/follower_installer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/replica/fiber_names.h"
#include "core/replica/repair/offline_mark.h"
#include "core/replica/replication/backlog_estimate.h"
#include "core/replica/replication/read_index.h"

namespace mortar {
namespace {

constexpr Duration RECONCILE_RETRY = milliseconds(200);
constexpr Duration FULL_DISK_RETRY = seconds(1);
// An installation fetches the small logs for at least this long, and then the large ones for at most this long.
constexpr Duration BACKLOG_PATIENCE = milliseconds(500);
// A log is small if it lacks at most this part of a full response.
constexpr std::uint64_t SMALL_LOGS_PER_FETCH = 16;
// Small logs share their syncs in the installation, so they are postponed only after so many full responses.
constexpr std::uint64_t BACKLOG_FETCH_COUNT = 2;

std::map<PartitionKey, LogEnd> base_of(const peer::Install& install) {
    std::map<PartitionKey, LogEnd> base;
    for (const peer::InstallBase& each : install.base)
        base.insert_or_assign(base.end(), each.log, each.end);
    return base;
}

// A log that the base does not name was empty.
LogEnd end_in(const std::map<PartitionKey, LogEnd>& base, PartitionKey key) {
    const auto found = base.find(key);
    return found == base.end() ? LogEnd{} : found->second;
}

// What the leader knows to be committed, and what it held when it was elected.
Sequence metadata_due(const peer::Install& install) {
    return std::max(install.metadata_commit_seq, end_in(base_of(install), METADATA_LOG).last);
}

}  // namespace

FollowerInstaller::FollowerInstaller(Env& env, const ReplicaOptions& options, PromiseStore& store,
                                     ReplicatedLogs& logs, PeerRequests* requests,
                                     CatchUp& catch_up, Caretaker& caretaker,
                                     FollowerSide& follower, LogRepair& repair,
                                     const LeaderTracker& tracker, MemberDirectory& members,
                                     Mutex& reconciling)
    : env_(env),
      options_(options),
      store_(store),
      logs_(logs),
      requests_(requests),
      catch_up_(catch_up),
      caretaker_(caretaker),
      follower_(follower),
      repair_(repair),
      tracker_(tracker),
      members_(members),
      reconciling_(reconciling),
      fibers_(env.scheduler) {}

void FollowerInstaller::on_channel_up(peer::PeerChannel& channel) {
    channels_[channel.peer()] = &channel;
}

void FollowerInstaller::on_channel_down(const peer::PeerChannel& channel) {
    const auto found = channels_.find(channel.peer());
    if (found != channels_.end() && found->second == &channel) channels_.erase(found);
}

void FollowerInstaller::on_install(NodeId leader, const peer::Install& install) {
    MORTAR_ASSERT(store_.promised_epoch() == install.leader_epoch);
    if (is_installed_in(install.leader_epoch) && !lacks_metadata(install)) {
        confirm(leader, install);
        return;
    }
    follower_.end();
    if (in_progress_ == install.leader_epoch) return;  // it responds when it is done
    in_progress_ = install.leader_epoch;
    fibers_.spawn(RECONCILING_FIBER,
                  [this, leader, install](Fiber& fiber) { run(fiber, leader, install); });
}

bool FollowerInstaller::is_installed_in(LeaderEpoch leader_epoch) const {
    return !store_.is_blank() && store_.installed_epoch() == leader_epoch;
}

// An installed node can lack metadata that the leader has only in a snapshot, which no APPEND carries,
// or because its own was quarantined.
bool FollowerInstaller::lacks_metadata(const peer::Install& install) const {
    const ReplicatedLog* metadata = logs_.find(METADATA_LOG);
    if (metadata->is_closed()) return false;
    // It is corrupt in the middle but already loaded. Only a restart quarantines it.
    if (metadata->faulty_from() && metadata->end().last > Sequence(0)) return false;
    const bool is_marked = !(store_.mark_of(METADATA_LOG) == LogMark{METADATA_LOG, false, {}});
    return metadata->faulty_from() || is_marked || metadata->end().last < metadata_due(install);
}

void FollowerInstaller::run(Fiber& fiber, NodeId leader, const peer::Install& install) {
    const LeaderEpoch leader_epoch = install.leader_epoch;
    const auto guard = reconciling_.lock(fiber);
    if (!guard.ok()) return;
    const auto is_current = [&] { return store_.promised_epoch() == leader_epoch; };
    bool is_done = false;
    std::string logged;
    while (is_current()) {
        const Result<void> result = is_installed_in(leader_epoch)
                                        ? fill_metadata(fiber, leader, install)
                                        : reconcile_all(fiber, leader, install);
        is_done = result.ok();
        if (result.ok() || result.is(ErrorCode::CANCELLED)) break;
        last_error_ = result.error();
        const std::string reason = result.error().to_string();
        if (std::exchange(logged, reason) != reason) {
            env_.log.warn("not_installed", {{"leader_epoch", std::to_string(leader_epoch.value)},
                                            {"leader", std::to_string(leader.value)},
                                            {"reason", reason}});
        }
        const Duration pause =
            result.is(ErrorCode::STORAGE_HIGH_WATERMARK) ? FULL_DISK_RETRY : RECONCILE_RETRY;
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause)).ok()) break;
    }
    last_error_.reset();
    if (in_progress_ == leader_epoch) in_progress_.reset();
    if (is_done && is_current() && store_.installed_epoch() == leader_epoch)
        confirm(leader, install);
}

// In the epoch in which it is installed, this node holds a prefix of the leader's log, so there is no
// common record to search for and nothing to truncate.
Result<void> FollowerInstaller::fill_metadata(Fiber& fiber, NodeId leader,
                                              const peer::Install& install) {
    const LeaderEpoch leader_epoch = install.leader_epoch;
    // It may have confirmed more than was committed, but nothing that the leader does not hold.
    const LogEnd end =
        MORTAR_TRY(requests_->epoch_end(fiber, leader, leader_epoch, METADATA_LOG, leader_epoch));
    const LogEnd due{std::max(metadata_due(install), end.last), leader_epoch};
    MORTAR_SOMETIMES(true, "node: metadata is fetched in a term in which it is installed");
    MORTAR_TRY(catch_up_.fill(fiber, METADATA_LOG, {leader, leader_epoch, due}));
    MORTAR_TRY(catch_up_.still(leader_epoch));
    logs_.find(METADATA_LOG)->advance_commit(install.metadata_commit_seq);
    // If the mark went first, partitions that are not open yet would count as empty.
    MORTAR_TRY(logs_.wait_for_catalog(fiber));
    MORTAR_TRY(logs_.find(METADATA_LOG)->make_durable(fiber));
    MORTAR_TRY(catch_up_.still(leader_epoch));
    if (logs_.find(METADATA_LOG)->faulty_from()) return {};
    // The node again holds everything that it had confirmed.
    return store_.forget(fiber, METADATA_LOG);
}

Result<void> FollowerInstaller::reconcile_all(Fiber& fiber, NodeId leader,
                                              const peer::Install& install) {
    const LeaderEpoch leader_epoch = install.leader_epoch;
    const CopySource metadata{leader, leader_epoch, end_in(base_of(install), METADATA_LOG)};
    if (options_.forks != nullptr && !install.base.empty())
        MORTAR_TRY(options_.forks->before_fetch(fiber, leader));
    if (!holds_metadata(logs_)) MORTAR_TRY(store_.join(fiber, install.cluster_id));
    MORTAR_TRY(catch_up_.settle(fiber));
    MORTAR_TRY(catch_up_.reconcile(fiber, METADATA_LOG, metadata));
    MORTAR_TRY(catch_up_.still(leader_epoch));
    logs_.find(METADATA_LOG)->advance_commit(install.metadata_commit_seq);
    MORTAR_TRY(logs_.wait_for_catalog(fiber));
    std::set<PartitionKey> excluded;
    Result<void> reconciled = reconcile_logs(fiber, leader, install, excluded);
    if (!reconciled.ok()) {
        // What is in the way may go with a deletion. A restored node takes no new record before it has joined the cluster.
        const bool is_member = store_.is_blank() || store_.cluster_id() == install.cluster_id;
        if (is_member && !reconciled.is(ErrorCode::CANCELLED))
            MORTAR_TRY(learn_commit(fiber, metadata));
        return reconciled;
    }
    MORTAR_TRY(catch_up_.still(leader_epoch));
    MORTAR_TRY(store_.install(fiber, leader_epoch, install.cluster_id, options_.is_restored,
                              install.membership));
    members_.refresh();
    MORTAR_ASSERT(!store_.is_blank() && store_.installed_epoch() == leader_epoch);
    repair_.set_excluded(std::move(excluded));
    if (options_.forks != nullptr) options_.forks->on_installed();
    if (options_.on_joined) options_.on_joined(install.cluster_id);
    return {};
}

Result<void> FollowerInstaller::reconcile_logs(Fiber& fiber, NodeId leader,
                                               const peer::Install& install,
                                               std::set<PartitionKey>& excluded) {
    const std::vector<PartitionKey>& offline = install.offline;
    MORTAR_TRY(mark_offline(fiber, store_, logs_, offline));
    excluded.insert(offline.begin(), offline.end());
    MORTAR_TRY(exclude_unopenable(fiber, excluded));
    Plan plan = plan_of(install, excluded);
    CopySource limits{
        leader, install.leader_epoch, {}, deadline_after(env_.clock, BACKLOG_PATIENCE)};
    limits.give_up_at_bytes =
        catch_up_.fetched_bytes() + BACKLOG_FETCH_COUNT * options_.flow.fetch_bytes;
    MORTAR_TRY(reconcile_some(fiber, install, plan.small, limits, excluded, plan.behind));

    // On a slow link, a single response for a large log takes seconds.
    limits = {leader, install.leader_epoch, {}, deadline_after(env_.clock, BACKLOG_PATIENCE)};
    catch_up_.limit_requests(limits.give_up_at);
    const Result<void> reconciled =
        reconcile_some(fiber, install, plan.large, limits, excluded, plan.behind);
    catch_up_.limit_requests(NEVER);
    MORTAR_TRY(reconciled);

    // For these logs, this epoch is like an installation that failed, until the Caretaker has reconciled them.
    MORTAR_SOMETIMES(!plan.behind.empty(), "install: logs with a backlog are postponed");
    MORTAR_TRY(mark_offline(fiber, store_, logs_, plan.behind));
    excluded.insert(plan.behind.begin(), plan.behind.end());
    if (!plan.behind.empty())
        env_.log.info("logs_behind", {{"logs", std::to_string(plan.behind.size())}});
    return make_all_durable(fiber, env_, logs_, excluded);
}

FollowerInstaller::Plan FollowerInstaller::plan_of(const peer::Install& install,
                                                   const std::set<PartitionKey>& excluded) const {
    const BacklogEstimate estimate(install);
    std::vector<std::pair<std::uint64_t, PartitionKey>> missing;
    for (const PartitionKey key : logs_.keys()) {
        if (key == METADATA_LOG || excluded.contains(key)) continue;
        missing.emplace_back(estimate.missing_bytes(*logs_.find(key)), key);
    }
    std::ranges::stable_sort(missing);
    Plan plan;
    // As much as a follower that is in sync can lack.
    std::uint64_t bytes_left = options_.flow.in_flight_bytes;
    for (const auto& [bytes, key] : missing) {
        if (bytes <= options_.flow.fetch_bytes / SMALL_LOGS_PER_FETCH ||
            has_known_corruption(store_, logs_, key)) {
            plan.small.push_back(key);
        } else if (bytes <= bytes_left) {
            bytes_left -= bytes;
            plan.large.push_back(key);
        } else {
            plan.behind.push_back(key);
        }
    }
    return plan;
}

// Adds to `behind` the logs that it does not finish within the limits, or that do not fit on the disk.
Result<void> FollowerInstaller::reconcile_some(Fiber& fiber, const peer::Install& install,
                                               const std::vector<PartitionKey>& keys,
                                               const CopySource& limits,
                                               std::set<PartitionKey>& excluded,
                                               std::vector<PartitionKey>& behind) {
    const bool waits_for_space = may_use_reserve_soon();
    const std::map<PartitionKey, LogEnd> base = base_of(install);
    std::vector<std::pair<PartitionKey, CopySource>> sources;
    for (const PartitionKey key : keys) {
        CopySource& source = sources.emplace_back(key, limits).second;
        source.end = end_in(base, key);
        // A repair that is interrupted would start again, and an offline mark would hide where the corruption is.
        if (has_known_corruption(store_, logs_, key)) source.give_up_at = NEVER;
    }
    MORTAR_TRY(caretaker_.level_many(fiber, sources));
    for (const auto& [key, source] : sources) {
        env_.scheduler.yield_if_due(fiber);
        MORTAR_TRY(catch_up_.still(install.leader_epoch));
        const ReplicatedLog* log = logs_.find(key);
        if (log == nullptr) continue;
        if (log->end().last < source.end.last && catch_up_.has_given_up(source)) {
            behind.push_back(key);
            continue;
        }
        Result<void> reconciled = reconcile_log(fiber, key, source, excluded);
        if (reconciled.ok()) continue;
        const bool has_backlog =
            reconciled.is(ErrorCode::TIMED_OUT) && catch_up_.has_given_up(source);
        const bool lacks_space = reconciled.is(ErrorCode::STORAGE_HIGH_WATERMARK);
        if (!has_backlog && (!lacks_space || waits_for_space)) return reconciled;
        behind.push_back(key);
    }
    return {};
}

// Once a new leader has failed to find its majority elsewhere, fetches may use the disk's reserve (space_budget.h). That is worth
// waiting for, because the leader can then commit the ends of these logs too.
bool FollowerInstaller::may_use_reserve_soon() const {
    const std::optional<KnownLeader>& known = tracker_.last_known();
    return !(known && known->is_serving) &&
           env_.clock.now() < tracker_.election_seen_at() + LEADER_HOPE;
}

// The marks also name the logs that were postponed before a restart.
void FollowerInstaller::resume_backlog(const peer::Install& install) {
    if (repair_.excluded().empty()) return backlog_.reset();
    const BacklogEstimate& estimate = backlog_.emplace(install);
    for (const PartitionKey key : repair_.excluded()) {
        const ReplicatedLog* log = logs_.find(key);
        if (log != nullptr && !log->is_offline() &&
            is_offline_mark(store_.mark_of(key).faulty_from))
            caretaker_.on_behind(key, estimate.missing_bytes(*log));
    }
}

std::uint64_t FollowerInstaller::missing_bytes() const {
    if (!backlog_) return 0;
    std::uint64_t bytes = 0;
    for (const PartitionKey key : repair_.excluded()) {
        if (const ReplicatedLog* log = logs_.find(key)) bytes += backlog_->missing_bytes(*log);
    }
    return bytes;
}

// Their marks say that they took no part in this installation. The Caretaker reconciles each once it opens.
Result<void> FollowerInstaller::exclude_unopenable(Fiber& fiber, std::set<PartitionKey>& excluded) {
    std::vector<PartitionKey> keys = logs_.keys();
    std::erase_if(keys, [this](PartitionKey key) { return !logs_.find(key)->stays_closed(); });
    MORTAR_TRY(mark_offline(fiber, store_, logs_, keys));
    for (const PartitionKey key : keys) {
        excluded.insert(key);
        if (logs_.find(key) != nullptr) caretaker_.on_damaged(key);
    }
    return {};
}

// A log that cannot be reconciled is excluded, so that the others can still be confirmed.
Result<void> FollowerInstaller::reconcile_log(Fiber& fiber, PartitionKey key,
                                              const CopySource& source,
                                              std::set<PartitionKey>& excluded) {
    const Result<void> reconciled = caretaker_.make_level(fiber, key, source);
    if (reconciled.ok()) return {};
    // A leader has every log of its topics, so this one was deleted.
    if (reconciled.is(ErrorCode::NOT_FOUND)) {
        MORTAR_SOMETIMES(true, "node: a log to be caught up is deleted at the leader");
        MORTAR_TRY(learn_commit(fiber, source));
        if (logs_.find(key) == nullptr) return {};
        // The next heartbeat brings the deletion. Installed without it, this node would conclude
        // that the log has lost records.
        return make_error(ErrorCode::NOT_FOUND, log_name(key) + ": " + reconciled.error().detail);
    }
    MORTAR_TRY(repair_.mark_for_exclusion(fiber, key, reconciled.error()));
    excluded.insert(key);
    return {};
}

// Fetches and applies the metadata that the leader's last heartbeat reported as committed.
Result<void> FollowerInstaller::learn_commit(Fiber& fiber, const CopySource& source) {
    const LeaderEpoch leader_epoch = source.leader_epoch;
    const std::optional<KnownLeader> known = tracker_.last_known();
    if (!known || known->leader_epoch != leader_epoch) return {};
    const LogEnd committed{known->metadata_commit_seq, leader_epoch};
    if (options_.forks != nullptr) MORTAR_TRY(options_.forks->before_fetch(fiber, source.node));
    MORTAR_TRY(catch_up_.fill(fiber, METADATA_LOG, {source.node, leader_epoch, committed}));
    MORTAR_TRY(catch_up_.still(leader_epoch));
    logs_.find(METADATA_LOG)->advance_commit(committed.last);
    return logs_.wait_for_catalog(fiber);
}

void FollowerInstaller::confirm(NodeId leader, const peer::Install& install) {
    MORTAR_ASSERT(store_.promised_epoch() == install.leader_epoch);
    MORTAR_ASSERT(store_.installed_epoch() == install.leader_epoch);
    const auto channel = channels_.find(leader);
    if (channel == channels_.end()) return;
    const std::map<PartitionKey, LogEnd> base = base_of(install);
    repair_.set_base(base);
    set_offline_logs(logs_, install.offline);
    std::vector<PartitionKey> keys = logs_.keys();
    for (const auto& [key, end] : base)
        keys.push_back(key);
    std::ranges::stable_sort(keys);  // two sorted runs are a bad case for quicksort
    keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
    peer::Installed installed;
    installed.leader_epoch = install.leader_epoch;
    for (const PartitionKey key : keys) {
        const ReplicatedLog* log = logs_.find(key);
        if (log != nullptr) repair_.check_base(*log);
        // The end of a log that is not open is unknown. FollowerSide::on_available reports it later.
        if (log == nullptr || log->is_closed() || log->faulty_from() || repair_.is_excluded(key)) {
            installed.positions.push_back({key, peer::TAKES_NOTHING});
        } else if (log->end() != end_in(base, key)) {
            installed.positions.push_back({key, log->end()});
        }
    }
    channel->second->send_message(installed);
    follower_.begin(install.leader_epoch, *channel->second, repair_.excluded());
    follower_.read_index().await_base(base);
    resume_backlog(install);
    caretaker_.wake();
}

}  // namespace mortar
