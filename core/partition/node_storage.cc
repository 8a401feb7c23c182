#include "core/partition/node_storage.h"

#include <set>
#include <string>
#include <utility>

#include "core/env/raise_alarm.h"
#include "core/fiber/deadline.h"
#include "core/log/journal_replay.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "core/partition/leftovers.h"
#include "core/replica/repair/offline_mark.h"

namespace mortar {
namespace {

constexpr const char* METADATA_DIRECTORY = "metadata";

// Such metadata was written without end marks, and a log could be opened before its creation was synced. Its contents decide,
// because the first start rewrites it in blocks and may crash afterwards.
bool is_of_sector_format(const MetadataLog& metadata) {
    constexpr std::uint16_t FIRST_BLOCK_FORMAT = 3;
    return metadata.end().last > Sequence(0) && metadata.format_with_tail() < FIRST_BLOCK_FORMAT;
}

// For a file system that cannot even create an empty file, where a deletion must still free space. Only a marker's name counts.
Result<void> reuse_file_as_commit_marker(Fiber& fiber, Env& env, const MetadataLog& metadata) {
    const Result<std::string> file = find_file_of_deleted_log(fiber, env, metadata);
    if (file.is(ErrorCode::NOT_FOUND))
        return make_error(ErrorCode::NO_SPACE,
                          "the disk is too full to save the commit of a deletion");
    if (!file.ok()) return file.error();
    const std::string marker = commit_marker_name(metadata.catalog().last_mutation());
    MORTAR_TRY(env.disk.rename(fiber, *file, join_path(METADATA_DIRECTORY, marker)));
    MORTAR_TRY(env.disk.sync_folder(fiber, METADATA_DIRECTORY));
    // A rename is durable only once both of its directories are synced.
    return env.disk.sync_folder(fiber, file->substr(0, file->rfind('/')));
}

// The logs that have no directory, although the journal says that their segments held records.
std::set<PartitionKey> find_missing_logs(Fiber& fiber, Env& env, const JournalTable& table) {
    std::set<PartitionKey> missing;
    for (const auto& [key, entry] : table.entries()) {
        const JournalReplay replay(entry, std::nullopt, false, true);
        if (replay.after({}).end.last >= replay.claimed().last) continue;
        if (env.disk.list(fiber, partition_folder(key)).is(ErrorCode::NOT_FOUND))
            missing.insert(key);
    }
    return missing;
}

// The table knows no files of a log that it has never opened. It saves the deletion's commit, and drops the journal's records.
Result<void> remove_orphan(Fiber& fiber, Env& env, PartitionTable& partitions, PartitionKey key) {
    const bool is_ledger = key.topic_id == LEDGER_TOPIC;
    MORTAR_TRY(is_ledger ? partitions.remove_ledger(fiber, key)
                         : partitions.remove_topic(fiber, key.topic_id));
    const std::string directory = partition_folder(key);
    MORTAR_TRY(remove_log_files(fiber, env, directory));
    // This succeeds after the topic's last partition.
    if (!is_ledger) (void)env.disk.remove(fiber, directory.substr(0, directory.rfind('/')));
    return {};
}

// The node then starts blank, and its peers install it again.
Result<void> set_aside_corrupt_state(Fiber& fiber, Env& env) {
    const Result<std::optional<Promise>> state = load_promise(fiber, env.disk);
    if (!state.is(ErrorCode::DAMAGED)) return {};
    env.log.error("replica_state_corrupt", {{"reason", state.error().detail}});
    return env.disk.rename(fiber, "replica/state", "replica/state.corrupt");
}

}  // namespace

NodeStorage::NodeStorage(Env& env, StorageOptions options)
    : env_(env),
      options_(std::move(options)),
      journal_(env, options_.journal),
      progress_(env.disk) {
    options_.log.journal = &journal_;
    options_.log.is_replicated = is_cluster();
}

Result<void> NodeStorage::open_metadata(Fiber& fiber,
                                        const std::function<Result<void>(Fiber&)>& migrate) {
    MORTAR_ASSERT(promises_ == nullptr);
    is_loss_accepted_ = env_.disk.open(fiber, ACCEPT_DATA_LOSS_FILE_NAME, OpenMode::READ).ok();
    if (is_cluster()) MORTAR_TRY(set_aside_corrupt_state(fiber, env_));
    promises_ = MORTAR_TRY(PromiseStore::open(fiber, env_.disk, options_.node_id,
                                              options_.member_count, options_.sole_member));
    if (migrate) MORTAR_TRY(migrate(fiber));
    MORTAR_TRY(check_before_recovery(fiber));
    const auto mark_torn = [this](Fiber& own) {
        is_metadata_torn_ = true;
        return mark_metadata(own, Sequence(0));
    };
    metadata_ = MORTAR_TRY(MetadataLog::open(fiber, env_, METADATA_DIRECTORY,
                                             options_.metadata_snapshot_records, mark_torn,
                                             options_.before_format));
    if (metadata_->is_quarantined()) {
        raise_alarm(env_.log, Alarm::METADATA_QUARANTINED, {{"runbook", "RB-2"}});
        // Without the mark, metadata that is only partly fetched again would look intact.
        MORTAR_TRY(mark_metadata(fiber, Sequence(1)));
    }
    MORTAR_TRY(check_epoch_is_known());
    if (check_ != nullptr) MORTAR_TRY(check_against_metadata(fiber));
    partitions_ = std::make_unique<PartitionTable>(
        env_, options_.log,
        PartitionHooks{std::bind_front(&NodeStorage::mark_torn_tail, this),
                       std::bind_front(&NodeStorage::save_deletion, this)});
    keeper_ = std::make_unique<TopicKeeper>(env_, *metadata_, *partitions_, options_.listeners);
    logs_ = std::make_unique<NodeLogs>(*metadata_, *partitions_, *keeper_, &journal_);
    return open_journal(fiber);
}

Result<void> NodeStorage::open_journal(Fiber& fiber) {
    MORTAR_TRY(journal_.recover(fiber, std::bind_front(&NodeStorage::on_journal_loss, this)));
    journal_.table().forget_if(
        [this](PartitionKey key) { return is_deleted_log(key, metadata_->catalog()); });
    if (metadata_->known_committed() > metadata_->end().last)
        MORTAR_TRY(forget_removed_logs(fiber));
    journal_.start();
    return {};
}

// A commit marker beyond the metadata says that this node has removed logs whose deletion it has yet to fetch. It does not say which,
// so a missing log may also be lost: it opens empty and uncertain. If that cannot be saved, it counts as lost.
Result<void> NodeStorage::forget_removed_logs(Fiber& fiber) {
    const std::set<PartitionKey> missing = find_missing_logs(fiber, env_, journal_.table());
    MORTAR_SOMETIMES(!missing.empty(), "journal: it names a log whose deletion is not fetched yet");
    if (!missing.empty() && has_vote_in_cluster()) {
        std::vector<LogMark> marks;
        marks.reserve(missing.size());
        for (const PartitionKey key : missing)
            marks.push_back({key, true, {}});
        Result<void> marked = promises_->mark(fiber, marks);
        if (marked.is(ErrorCode::CANCELLED)) return marked;
        if (!marked.ok()) return {};
    }
    journal_.table().forget_if([&missing](PartitionKey key) { return missing.contains(key); });
    return {};
}

// Nothing says whose records the lost rounds held. Peers have them; a single node must not serve what is left as if it were all.
Result<void> NodeStorage::on_journal_loss(Fiber& fiber, JournalLoss loss,
                                          const std::string& finding) {
    has_journal_loss_ = true;
    if (loss == JournalLoss::MANIFEST) is_progress_void_ = true;
    if (loss == JournalLoss::TORN_TAIL) {
        raise_alarm(env_.log, Alarm::JOURNAL_TAIL_TORN, {{"found", finding}});
    } else {
        raise_alarm(env_.log, Alarm::JOURNAL_DAMAGED, {{"found", finding}});
    }
    if (has_vote_in_cluster() && can_be_repaired()) {
        const PartitionKey all =
            loss == JournalLoss::MANIFEST ? ALL_LOGS_UNKNOWN : ALL_LOGS_UNCERTAIN;
        return promises_->mark(fiber, {LogMark{all, true, {}}});
    }
    if (can_be_repaired() || loss == JournalLoss::TORN_TAIL) return {};
    if (is_loss_accepted_) return {};
    Result<void> accepted = env_.disk.remove(fiber, ACCEPT_LOSS_FILE_NAME);
    if (!accepted.is(ErrorCode::NOT_FOUND)) return accepted;
    return make_error(
        ErrorCode::DAMAGED,
        finding +
            ", so acknowledged messages may be lost. To start without them, create the file " +
            ACCEPT_LOSS_FILE_NAME + " in the data directory");
}

Result<void> NodeStorage::open_partitions(Fiber& fiber, ReplicatedLogObserver& replication) {
    MORTAR_ASSERT(logs_ != nullptr);
    metadata_->set_observer(&replication);
    partitions_->set_replication(&replication);
    MORTAR_TRY(keeper_->open_all(fiber));
    // The process may have died between a repair's rename and its sync, which recovery cannot tell from the files.
    for (const LogMark& mark : std::vector(promises_->marks())) {
        if (mark.faulty_from == Sequence(0) || mark.log.topic_id == TopicId(0)) continue;
        const Partition* partition = partitions_->find(mark.log);
        if (partition != nullptr && (partition->is_closed() || partition->faulty_from())) continue;
        Result<void> synced = env_.disk.sync_folder(fiber, partition_folder(mark.log));
        if (!synced.ok() && !synced.is(ErrorCode::NOT_FOUND)) return synced;
    }
    MORTAR_TRY(end_checks(fiber));
    return has_vote_in_cluster() ? find_orphans(fiber) : Result<void>();
}

Result<void> NodeStorage::check_before_recovery(Fiber& fiber) {
    if (has_vote_in_cluster()) MORTAR_TRY(set_aside_old_state(fiber));
    is_progress_void_ = promises_->is_blank();
    if (promises_->is_blank()) return {};
    check_ = std::make_unique<DirectoryCheck>(fiber, env_.disk, progress_.load(fiber));
    if (const auto found = check_->find_missing(fiber, METADATA_DIRECTORY))
        MORTAR_TRY(refuse_unless_accepted(*found));
    // On a single node, on_journal_loss refuses that.
    if (const auto found = check_->find_missing(fiber, JOURNAL_DIRECTORY);
        found && can_be_repaired())
        MORTAR_TRY(refuse_unless_accepted(*found));
    const auto found = check_->find_old_journal();
    if (!found) return {};
    MORTAR_TRY(refuse_unless_accepted(*found));
    return on_journal_loss(fiber, JournalLoss::ROUNDS, *found);
}

Result<void> NodeStorage::check_against_metadata(Fiber& fiber) {
    const bool is_marked = promises_->mark_of(METADATA_LOG) != LogMark{METADATA_LOG, false, {}};
    if (const auto found = check_->find_old_metadata(*metadata_)) {
        is_progress_void_ = true;
        if (is_marked || is_metadata_torn_ || metadata_->is_quarantined()) return {};
        // Without end marks, corruption can look the same, and peers repair that.
        if (!is_of_sector_format(*metadata_) || !can_be_repaired())
            MORTAR_TRY(refuse_unless_accepted(*found));
        return mark_metadata(fiber, Sequence(0));
    }
    if (check_->lacks_metadata_tail(*metadata_, promises_->promised_epoch()))
        MORTAR_TRY(mark_metadata(fiber, Sequence(0)));
    if (metadata_->is_quarantined() || promises_->mark_of(METADATA_LOG).faulty_from > Sequence(0))
        return {};
    const std::optional<PartitionKey> log = check_->log_without_volume(fiber, *metadata_);
    if (!log) return {};
    MORTAR_TRY(refuse_unless_accepted("topics/ is missing or empty, but " + partition_folder(*log) +
                                      " had records"));
    // The next start needs no permission.
    return make_folders_durably(fiber, env_.disk, partition_folder(*log));
}

// replica/progress names only some logs, so any other may be short too.
Result<void> NodeStorage::check_log_ends(Fiber& fiber) {
    for (const PartitionKey key : check_->shortened_logs(*partitions_, journal_.table())) {
        is_progress_void_ = true;
        if (has_journal_loss_ || promises_->mark_of(key).is_uncertain) continue;
        const std::string found =
            "journal/ or " + partition_folder(key) + " is an old copy: synced records are missing";
        if (!can_be_repaired()) return refuse_unless_accepted(found);
        env_.log.error("synced_records_missing", {{"found", found}});
        return promises_->mark(fiber, {LogMark{ALL_LOGS_UNCERTAIN, true, {}}});
    }
    return {};
}

Result<void> NodeStorage::refuse_unless_accepted(const std::string& found) {
    if (is_loss_accepted_) {
        env_.log.warn("data_loss_accepted", {{"found", found}});
        is_progress_void_ = true;
        return {};
    }
    return unaccepted_loss(found);
}

Error unaccepted_loss(const std::string& found) {
    return make_error(ErrorCode::DAMAGED,
                      found + ". Mount its volume or put it back. If it is lost, create the file " +
                          ACCEPT_DATA_LOSS_FILE_NAME +
                          " in the data directory to start without it");
}

Result<void> NodeStorage::end_checks(Fiber& fiber) {
    if (check_ != nullptr) {
        MORTAR_TRY(check_log_ends(fiber));
        MORTAR_TRY(raise_old_epoch(fiber));
    }
    check_.reset();
    if (is_progress_void_) MORTAR_TRY(progress_.remove(fiber));
    if (std::exchange(is_loss_accepted_, false)) {
        MORTAR_TRY(env_.disk.remove(fiber, ACCEPT_DATA_LOSS_FILE_NAME));
        MORTAR_TRY(env_.disk.sync_folder(fiber, ""));
    }
    is_recovered_ = true;
    return {};
}

// The node has forgotten votes, so it rejoins as a blank one.
Result<void> NodeStorage::set_aside_old_state(Fiber& fiber) {
    const LeaderEpoch seen = progress_.load_installed_epoch(fiber);
    if (seen <= promises_->installed_epoch() || is_loss_accepted_) return {};
    env_.log.error("replica_state_outdated",
                   {{"installed_epoch", std::to_string(promises_->installed_epoch().value)},
                    {"seen_epoch", std::to_string(seen.value)}});
    return promises_->become_blank(fiber);
}

// With an old copy of replica/state, an election would reuse an epoch that the logs already have.
Result<void> NodeStorage::raise_old_epoch(Fiber& fiber) {
    LeaderEpoch highest = metadata_->end().leader_epoch;
    for (const auto& [key, entry] : journal_.table().entries())
        highest = std::max(highest, entry.progress.durable.leader_epoch);
    if (highest <= promises_->promised_epoch()) return {};
    env_.log.warn("replica_state_outdated",
                  {{"promised_epoch", std::to_string(promises_->promised_epoch().value)},
                   {"record_epoch", std::to_string(highest.value)}});
    return promises_->promise(fiber, highest, options_.node_id);
}

void NodeStorage::record_progress(Fiber& fiber) {
    while (env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, PROGRESS_INTERVAL)).ok())
        save_progress(fiber);
}

// After a failure the old file is still true.
void NodeStorage::save_progress(Fiber& fiber) {
    if (is_recovered_ && !promises_->is_blank())
        (void)progress_.save(fiber, *metadata_, journal_, promises_->installed_epoch());
}

Result<void> NodeStorage::close(Fiber& fiber) {
    Result<void> partitions = partitions_ != nullptr ? partitions_->close(fiber) : Result<void>();
    if (Result<void> journal = journal_.close(fiber); partitions.ok())
        partitions = std::move(journal);
    Result<void> metadata = metadata_ != nullptr ? metadata_->close(fiber) : Result<void>();
    save_progress(fiber);
    return partitions.ok() ? std::move(metadata) : std::move(partitions);
}

// The replicas of a blank node count in no election.
bool NodeStorage::has_vote_in_cluster() const {
    return is_cluster() && !promises_->is_blank();
}

// The only voter of a cluster is as much alone as a single node.
bool NodeStorage::can_be_repaired() const {
    const std::optional<ClusterMembership>& members = promises_->membership();
    return is_cluster() && (!members || members->voters().size() > 1);
}

// Other nodes may rely on what this replica has lost. faulty_from: 0 if only the tail is torn.
Result<void> NodeStorage::mark_metadata(Fiber& fiber, Sequence faulty_from) {
    if (!has_vote_in_cluster()) return {};
    return promises_->mark(fiber, {LogMark{METADATA_LOG, true, faulty_from}});
}

// The first promise is saved before the first mutation, so metadata without it means that the epoch
// was lost. Starting again at epoch 1 would reuse delivery ids. In a cluster the other nodes know the
// epoch, and this one rejoins as a blank node.
Result<void> NodeStorage::check_epoch_is_known() const {
    if (is_cluster() || !promises_->is_blank() || metadata_->end().last == Sequence(0)) return {};
    return make_error(ErrorCode::DAMAGED,
                      "replica/state is missing, but metadata/ is not new: the leader epoch is "
                      "unknown; restore replica/state, or the whole data_dir, from a backup");
}

// A torn tail looks the same as a confirmed record that became corrupt.
Result<void> NodeStorage::mark_torn_tail(Fiber& fiber, PartitionKey key) {
    if (promises_->is_blank()) return {};
    // An installation may have excluded this log, and has then left such a mark. See may_verify_mark.
    if (const LogMark mark = promises_->mark_of(key);
        mark.faulty_from > Sequence(0) && !mark.is_uncertain && !is_offline_mark(mark.faulty_from))
        MORTAR_TRY(promises_->mark(fiber, {LogMark{ALL_LOGS_UNCERTAIN, true, {}}}));
    return promises_->mark(fiber, {LogMark{key, true, {}}});
}

// A node that forgot the commit of a deletion would offer that log as an empty one. On a single node,
// everything that is synced is committed, but the manifest would report the log as lost.
Result<void> NodeStorage::save_deletion(Fiber& fiber) {
    Result<void> saved = metadata_->save_commit(fiber);
    if (saved.is(ErrorCode::NO_SPACE)) saved = reuse_file_as_commit_marker(fiber, env_, *metadata_);
    if (saved.ok() || saved.is(ErrorCode::CANCELLED)) return saved;
    MORTAR_SOMETIMES(true, "broker: the commit of a deletion could not be saved");
    return make_error(ErrorCode::METADATA_READ_ONLY, saved.error().to_string());
}

Result<void> NodeStorage::find_orphans(Fiber& fiber) {
    std::set<PartitionKey> orphans =
        MORTAR_TRY(find_orphan_logs(fiber, env_, *metadata_, journal_.table().written_logs()));
    if (orphans.empty()) return {};
    MORTAR_SOMETIMES(!metadata_->is_quarantined(), "broker: a log has lost its creation");
    // From storage format 3 on, no log opens before its creation is synced. So the metadata has lost records, even if it looks whole.
    if (!is_of_sector_format(*metadata_)) MORTAR_TRY(mark_metadata(fiber, Sequence(0)));
    env_.log.warn("orphan_logs",
                  {{"count", std::to_string(orphans.size())},
                   {"first", log_name(*orphans.begin())},
                   {"reason",
                    "the metadata of this node does not create these logs; its votes report them "
                    "as unknown until it has fetched the metadata from a peer"}});
    logs_->set_orphans(std::move(orphans), [this](Fiber& own, PartitionKey key) {
        if (!is_deleted_log(key, metadata_->catalog())) return;
        const Result<void> removed = remove_orphan(own, env_, *partitions_, key);
        if (!removed.ok())
            env_.log.warn("leftover_not_removed", {{"path", partition_folder(key)},
                                                   {"reason", removed.error().to_string()}});
    });
    return {};
}

}  // namespace mortar
