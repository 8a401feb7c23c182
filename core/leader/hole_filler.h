// HoleFiller gives up only those records of a quarantined log that no replica can read, by writing stand-ins in their place
// (core/partition/stand_ins.h). The lost records of an index log are rebuilt from its objects.
// Owns:     the latest plan, because making one reads the whole log, which may take longer than a client waits.
// Errors:   those of SurvivingReplicas and ReplicatedLog::repair; QUORUM_LOST while another node takes over.
// Suspends: what takes Fiber&.
// Durable:  each segment that `fill` has replaced. It can be repeated after a crash.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/partition/survey.h"
#include "core/replica/repair/offline_logs.h"
#include "core/tier/index_rebuilder.h"

namespace mortar {

class SurvivingReplicas;

struct FillPlan {
    PartitionKey log;
    LogContent content = LogContent::MESSAGES;
    std::vector<Hole> holes;
    Sequence last;  // where the log ends afterwards
    GuessedOutcomes guessed = {};
    std::uint64_t invisible_count = 0;  // as in LogSurvey
    RebuiltIndex rebuilt = {};

    // How many of the partition's sequences after `hidden` it loses.
    std::uint64_t lost_count(const Topic& source, Sequence hidden) const;
};

class HoleFiller {
  public:
    HoleFiller(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
               OfflineLogs& offline)
        : env_(env),
          log_(env.log),
          metadata_(metadata),
          partitions_(partitions),
          offline_(offline) {}

    // Nothing if `trimming` must be carried out instead, or loses no more. committed: the log is known to have reached it.
    Result<std::optional<FillPlan>> plan(Fiber& fiber, PartitionKey key, const GiveUpPlan& trimming,
                                         Sequence committed, LeaderEpoch leader_epoch,
                                         const KafkaEvidence& evidence);
    // If this replica turns out not to fit the plan, the next plan for it is nothing.
    Result<void> fill(Fiber& fiber, const FillPlan& plan);

  private:
    struct Planned {
        PartitionKey key;
        std::weak_ptr<PartitionLog> log;
        std::vector<ReplicaClaim> claims;
        std::optional<FillPlan> plan;
    };
    Result<std::optional<FillPlan>> survey(Fiber& fiber, PartitionKey key, LogEnd committed,
                                           const KafkaEvidence& evidence);
    Result<void> rebuild_index(Fiber& fiber, SurvivingReplicas& replicas, FillPlan& plan);
    Result<void> repair_all(Fiber& fiber, const FillPlan& plan);
    Result<void> extend(Fiber& fiber, const FillPlan& plan);
    void append_stand_ins(const FillPlan& plan, ByteVector& into, Sequence from,
                          Sequence through) const;
    Result<Partition*> find(PartitionKey key) const;

    Env& env_;
    Log& log_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    OfflineLogs& offline_;
    std::optional<Planned> latest_;
    std::optional<PartitionKey> unfit_;
};

}  // namespace mortar
