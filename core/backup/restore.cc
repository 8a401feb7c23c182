#include "core/backup/restore.h"

#include <algorithm>

#include "core/backup/log_restorer.h"
#include "core/backup/old_archives.h"
#include "core/backup/topic_id_gap.h"
#include "core/base/hash.h"
#include "core/log/journal.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "core/meta/metadata_log.h"
#include "core/node/data_folder.h"
#include "core/peer/cluster_id.h"
#include "core/replica/promise.h"

namespace mortar::backup {
namespace {

constexpr const char* IDENTITY = "identity";
// May be a mount point or a link, so it is emptied and not removed.
constexpr const char* TOPICS = "topics";
constexpr const char* OTHER_DATA[] = {"metadata", "journal", "replica"};

Result<std::vector<DirEntry>> entries_of(Fiber& fiber, Disk& disk, const std::string& directory) {
    Result<std::vector<DirEntry>> entries = disk.list(fiber, directory);
    if (entries.is(ErrorCode::NOT_FOUND)) return std::vector<DirEntry>();
    return entries;
}

Result<void> remove_tree(Fiber& fiber, Disk& disk, const std::string& root) {
    std::vector<std::string> directories{root};
    for (std::size_t i = 0; i < directories.size(); ++i) {
        const std::string directory = directories[i];
        for (const DirEntry& entry : MORTAR_TRY(entries_of(fiber, disk, directory))) {
            if (entry.is_folder) {
                directories.push_back(join_path(directory, entry.name));
            } else {
                MORTAR_TRY(disk.remove(fiber, join_path(directory, entry.name)));
            }
        }
    }
    for (; !directories.empty(); directories.pop_back()) {
        const Result<void> removed = disk.remove(fiber, directories.back());
        if (!removed.is(ErrorCode::NOT_FOUND)) MORTAR_TRY(removed);
    }
    return {};
}

// The broker's directories in topics/ are numbers. A volume may have others, such as lost+found.
Result<std::vector<std::uint64_t>> stored_topics(Fiber& fiber, Disk& disk) {
    std::vector<std::uint64_t> ids;
    for (const DirEntry& entry : MORTAR_TRY(entries_of(fiber, disk, TOPICS))) {
        if (const auto id = parse_number_between(entry.name, "", "")) ids.push_back(*id);
    }
    return ids;
}

// A later restore of an archive must start above the epochs that the cluster of an earlier one reached, and only the clock tells
// the two apart. Nodes may differ in this, because promising more is always safe. It grows with the square root of the archive's
// age: by one epoch every 5 s after a day, and every 90 s after a year, up to an eighth of all that are left.
LeaderEpoch first_promised_epoch(const BackupManifest& manifest, std::uint64_t now_unix_ms) {
    constexpr std::uint64_t ROOT_LIMIT = 1U << 19;
    const std::uint64_t age_ms = now_unix_ms - std::min(now_unix_ms, manifest.taken_unix_ms);
    std::uint64_t root = 0;
    for (std::uint64_t bit = ROOT_LIMIT / 2; bit > 0; bit /= 2) {
        if ((root + bit) * (root + bit) <= age_ms) root += bit;
    }
    const std::uint64_t left = LEADER_EPOCH_MAX - manifest.leader_epoch.value;
    return manifest.leader_epoch.plus(left / 8 * root / ROOT_LIMIT);
}

// Nodes that list different members would count different majorities, so they must not get one cluster id. Addresses may differ.
std::uint64_t digest_of_members(const Config& config) {
    std::vector<NodeId> ids;
    for (const PeerConfig& peer : config.peers)
        ids.push_back(peer.node_id);
    std::ranges::sort(ids);
    ByteVector bytes;
    for (const NodeId id : ids)
        ByteWriter(bytes).id(id);
    return load_be<std::uint64_t>(sha256(bytes).data());
}

class Restore {
  public:
    Restore(Env& env, const Config& config) : env_(env), disk_(env.disk), config_(config) {}

    Result<void> begin(Fiber& fiber) {
        const Result<ByteVector> identity =
            read_file_start(fiber, disk_, IDENTITY, UNFINISHED_RESTORE.size());
        if (!identity.ok() && !identity.is(ErrorCode::NOT_FOUND)) return identity.error();
        if (identity.ok() && as_string_view(*identity) == UNFINISHED_RESTORE) {
            MORTAR_TRY(disk_.sync_folder(fiber, ""));
            return remove_data(fiber);
        }
        bool holds_data = identity.ok() || !MORTAR_TRY(stored_topics(fiber, disk_)).empty();
        for (const char* directory : OTHER_DATA)
            holds_data = holds_data || !MORTAR_TRY(entries_of(fiber, disk_, directory)).empty();
        if (holds_data) {
            return make_error(ErrorCode::INVALID_CONFIG,
                              "data_dir " + config_.data_dir +
                                  " holds a broker's data; move everything in it except auth/ "
                                  "aside, or restore into another directory");
        }
        return write_identity(fiber, UNFINISHED_RESTORE);
    }

    Result<void> on_section(Fiber& fiber, const Contents& contents, const Contents::Place& place,
                            Section section, ByteSpan payload) {
        if (section == Section::END) return {};
        // Before there are topics, which would make the missing metadata look lost.
        if (metadata_ == nullptr) {
            metadata_ = MORTAR_TRY(
                MetadataLog::open(fiber, env_, "metadata", config_.metadata_snapshot_records));
        }
        if (section == Section::MANIFEST || section == Section::TOPIC_DELETED) {
            MORTAR_TRY(close_log(fiber));
            return remove_topics(fiber, [&](TopicId topic_id) {
                return section == Section::MANIFEST ||
                       (topic_id != LEDGER_TOPIC &&
                        contents.manifest().catalog.find_topic(topic_id) == nullptr);
            });
        }
        if (log_ == nullptr)
            log_ = std::make_unique<LogRestorer>(env_, place.log.key, config_.segment_max_bytes);
        ByteVector unwrapped;
        if (section == Section::RECORDS &&
            place.log.key.topic_id == contents.manifest().catalog.kafka_offsets_topic()) {
            unwrapped = MORTAR_TRY(unwrap_group_records(payload));
            payload = unwrapped;
        }
        if (section == Section::LOG_START) MORTAR_TRY(log_->add_start(fiber, payload));
        if (section == Section::RECORDS) MORTAR_TRY(log_->add_records(fiber, payload));
        if (contents.due().log.key == place.log.key) return {};
        MORTAR_TRY(log_->finish(fiber));
        return close_log(fiber);
    }

    Result<void> finish(Fiber& fiber, BackupManifest manifest, const RestoreOptions& options) {
        raise_format(manifest.catalog, STORAGE_FORMAT_MIN);
        if (options.amend) MORTAR_TRY(options.amend(fiber, manifest));
        // The gap goes into the cluster id, so that nodes with different gaps refuse each other. The sign tells the two kinds apart.
        if (options.skipped_topic_count) {
            manifest.backup_id +=
                MORTAR_TRY(skip_topic_ids(fiber, manifest.catalog, *options.skipped_topic_count));
        } else {
            manifest.backup_id -= skip_likely_topic_ids(fiber, manifest.catalog);
        }
        manifest.backup_id += digest_of_members(config_);
        MORTAR_TRY(write_metadata(fiber, manifest.catalog));
        MORTAR_TRY(create_journal(fiber, env_));
        manifest.leader_epoch = restored_epoch(manifest);
        peer::ClusterId cluster_id =
            peer::provisional_cluster_id(manifest.backup_id, manifest.leader_epoch);
        if (!options.reuses_positions) cluster_id = peer::with_skipped_positions(cluster_id);
        const NodeIdentity identity{config_.node_id, cluster_id, false, manifest.catalog.format()};
        // All nodes hold the same logs, as if the backup's leader had installed them.
        MORTAR_TRY(save_promise(fiber, disk_,
                                {config_.node_id,
                                 identity.cluster_id,
                                 first_promised_epoch(manifest, env_.clock.wall_unix_ms()),
                                 config_.node_id,
                                 manifest.leader_epoch,
                                 static_cast<std::uint16_t>(config_.peers.size()),
                                 {}}));
        return write_identity(fiber, print_identity(identity));
    }

    // If this fails too, the identity file still keeps brokers out.
    Result<void> undo(Fiber& fiber) {
        (void)close_log(fiber);
        (void)close_metadata(fiber);
        if (may_be_complete_) MORTAR_TRY(write_identity(fiber, UNFINISHED_RESTORE));
        MORTAR_TRY(remove_data(fiber));
        MORTAR_TRY(disk_.remove(fiber, IDENTITY));
        return disk_.sync_folder(fiber, "");
    }

  private:
    Result<void> write_identity(Fiber& fiber, std::string_view text) {
        may_be_complete_ = text != UNFINISHED_RESTORE;
        MORTAR_TRY(replace_file(fiber, disk_, "", IDENTITY, as_byte_span(text)));
        return {};
    }

    Result<void> write_metadata(Fiber& fiber, const Catalog& catalog) {
        MORTAR_TRY(metadata_->install_snapshot(fiber, encode_metadata_snapshot(catalog)));
        MORTAR_TRY(metadata_->make_durable(fiber));
        return close_metadata(fiber);
    }

    Result<void> close_metadata(Fiber& fiber) {
        const std::unique_ptr<MetadataLog> metadata = std::move(metadata_);
        return metadata == nullptr ? Result<void>() : metadata->close(fiber);
    }

    Result<void> close_log(Fiber& fiber) {
        const std::unique_ptr<LogRestorer> log = std::move(log_);
        return log == nullptr ? Result<void>() : log->close(fiber);
    }

    Result<void> remove_topics(Fiber& fiber, const std::function<bool(TopicId)>& is_unwanted) {
        const std::vector<std::uint64_t> ids = MORTAR_TRY(stored_topics(fiber, disk_));
        for (const std::uint64_t id : ids) {
            if (is_unwanted(TopicId(static_cast<std::uint32_t>(id))))
                MORTAR_TRY(remove_tree(fiber, disk_, join_path(TOPICS, std::to_string(id))));
        }
        const Result<void> synced = disk_.sync_folder(fiber, TOPICS);
        return synced.is(ErrorCode::NOT_FOUND) ? Result<void>() : synced;
    }

    Result<void> remove_data(Fiber& fiber) {
        MORTAR_TRY(remove_topics(fiber, [](TopicId) { return true; }));
        for (const char* directory : OTHER_DATA)
            MORTAR_TRY(remove_tree(fiber, disk_, directory));
        return disk_.sync_folder(fiber, "");
    }

    Env& env_;
    Disk& disk_;
    const Config& config_;
    std::unique_ptr<MetadataLog> metadata_;
    std::unique_ptr<LogRestorer> log_;
    bool may_be_complete_ = false;
};

}  // namespace

// Kafka consumers find out what was lost only if the new epochs are above all that the old cluster reached.
LeaderEpoch restored_epoch(const BackupManifest& manifest) {
    return manifest.leader_epoch.plus((LEADER_EPOCH_MAX - manifest.leader_epoch.value) /
                                      peer::RESTORE_SKIPPED_SHARE);
}

Result<Contents> restore(Fiber& fiber, Env& env, const Config& config, const Source& source,
                         const std::function<Result<void>(const Contents&)>& on_progress,
                         const RestoreOptions& options) {
    MORTAR_TRY(env.disk.make_folders(fiber, ""));
    const Result<std::unique_ptr<DiskLock>> lock = env.disk.lock(fiber, "LOCK");
    if (lock.is(ErrorCode::LOCKED))
        return make_error(ErrorCode::LOCKED,
                          "data_dir " + config.data_dir + " is in use; stop its broker");
    if (!lock.ok()) return lock.error();
    Restore directory(env, config);
    MORTAR_TRY(directory.begin(fiber));
    const auto visit = [&](Fiber& own, const Contents& contents, const Contents::Place& place,
                           Section section, ByteSpan payload) -> Result<void> {
        MORTAR_TRY(directory.on_section(own, contents, place, section, payload));
        return on_progress ? on_progress(contents) : Result<void>();
    };
    Result<Contents> contents = read_archive(fiber, source, visit);
    const Result<void> finished =
        contents.ok() ? directory.finish(fiber, contents->manifest(), options) : contents.error();
    if (finished.ok()) return contents;
    if (const Result<void> undone = directory.undo(fiber); !undone.ok())
        env.log.warn("restore_not_undone", {{"reason", undone.error().to_string()}});
    return finished.error();
}

}  // namespace mortar::backup
