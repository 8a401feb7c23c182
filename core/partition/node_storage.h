// NodeStorage opens, recovers and closes everything that a node stores for replication: its promises,
// the metadata log, the journal and the partition logs. It keeps the rule that the node's next vote either names
// every record that it has confirmed or says that it cannot know (V5 in docs/replication.md).
// Owns:     those parts. The caller runs TopicKeeper::run, and ends it before close.
// Errors:   open_metadata: DAMAGED, INVALID_CONFIG, UNSUPPORTED_FORMAT and those of Disk.
//           open_partitions: DAMAGED, those of TopicKeeper::open_all and of Disk. close: the first one.
// Suspends: what takes Fiber&.
// Durable:  a log's mark, before its torn tail is discarded; in a cluster, the commit of a deletion,
//           before the files are removed.
#pragma once

#include <functional>
#include <memory>

#include "core/env/env.h"
#include "core/log/journal.h"
#include "core/meta/metadata_log.h"
#include "core/partition/directory_check.h"
#include "core/partition/node_logs.h"
#include "core/partition/partition_table.h"
#include "core/partition/topic_keeper.h"
#include "core/replica/promise.h"

namespace mortar {

// In the data directory of a single node, it permits one start with a corrupt journal.
inline constexpr const char* ACCEPT_LOSS_FILE_NAME = "accept-journal-loss";
// In any data directory, it permits one start with parts that are missing, old or unreadable.
inline constexpr const char* ACCEPT_DATA_LOSS_FILE_NAME = "accept-data-loss";
// Refuses a start, and tells the operator what to do about the finding.
Error unaccepted_loss(const std::string& found);

struct StorageOptions {
    NodeId node_id;
    std::uint16_t member_count = 1;
    std::optional<ClusterMembership> sole_member = {};  // as in PromiseStore::open
    std::uint32_t metadata_snapshot_records = 0;
    LogOptions log{};
    JournalOptions journal{};
    CatalogListeners listeners{};
    BeforeFormat before_format{};
};

class NodeStorage {
  public:
    NodeStorage(Env& env, StorageOptions options);
    NodeStorage(const NodeStorage&) = delete;
    NodeStorage& operator=(const NodeStorage&) = delete;

    // Recovery has two steps, because the observer of the second is built from the parts of the first.
    // The first includes the journal. It calls migrate once replica/state has been found to fit the configuration, so that the
    // earlier release can still start after such a refusal.
    Result<void> open_metadata(Fiber& fiber,
                               const std::function<Result<void>(Fiber&)>& migrate = nullptr);
    // Opens every log that the metadata creates, and looks for orphan logs.
    Result<void> open_partitions(Fiber& fiber, ReplicatedLogObserver& replication);
    // Keeps replica/progress current, until it is cancelled.
    void record_progress(Fiber& fiber);
    // Only during a start.
    bool is_loss_accepted() const { return is_loss_accepted_; }
    // Closes whatever was opened, even after an error.
    Result<void> close(Fiber& fiber);

    // Each is null until open_metadata has come to it.
    PromiseStore* promises() const { return promises_.get(); }
    MetadataLog* metadata() const { return metadata_.get(); }
    PartitionTable* partitions() const { return partitions_.get(); }
    TopicKeeper* keeper() const { return keeper_.get(); }
    ReplicatedLogs* logs() const { return logs_.get(); }
    Journal& journal() { return journal_; }
    const Journal& journal() const { return journal_; }

  private:
    bool is_cluster() const { return options_.member_count > 1 || options_.sole_member; }
    bool has_vote_in_cluster() const;
    bool can_be_repaired() const;
    Result<void> open_journal(Fiber& fiber);
    Result<void> mark_metadata(Fiber& fiber, Sequence faulty_from);
    Result<void> check_epoch_is_known() const;
    Result<void> set_aside_old_state(Fiber& fiber);
    Result<void> raise_old_epoch(Fiber& fiber);
    Result<void> check_before_recovery(Fiber& fiber);
    Result<void> check_against_metadata(Fiber& fiber);
    Result<void> check_log_ends(Fiber& fiber);
    Result<void> refuse_unless_accepted(const std::string& found);
    Result<void> end_checks(Fiber& fiber);
    void save_progress(Fiber& fiber);
    Result<void> forget_removed_logs(Fiber& fiber);
    Result<void> mark_torn_tail(Fiber& fiber, PartitionKey key);
    Result<void> on_journal_loss(Fiber& fiber, JournalLoss loss, const std::string& finding);
    Result<void> save_deletion(Fiber& fiber);
    Result<void> find_orphans(Fiber& fiber);

    Env& env_;
    StorageOptions options_;
    Journal journal_;
    ProgressFile progress_;
    // During a start, unless the node is blank.
    std::unique_ptr<DirectoryCheck> check_;
    bool is_loss_accepted_ = false;
    bool is_metadata_torn_ = false;
    bool has_journal_loss_ = false;
    bool is_progress_void_ = false;  // the node goes on with less than replica/progress says
    bool is_recovered_ = false;
    std::unique_ptr<PromiseStore> promises_;
    std::unique_ptr<MetadataLog> metadata_;
    std::unique_ptr<PartitionTable> partitions_;
    std::unique_ptr<TopicKeeper> keeper_;
    std::unique_ptr<NodeLogs> logs_;
};

}  // namespace mortar
