// 140 to 146: the rules of work queues. The queue model judges what a leader does, and the workload what its workers were told.
#pragma once

#include <array>
#include <unordered_map>

#include "sim/base/checker.h"
#include "sim/model/queue_context.h"
#include "sim/observe/log_history.h"
#include "sim/observe/queue_judge.h"

namespace mortar::sim {

class QueueCheckers final : public QueueJudge {
  public:
    // Adds a checker for each rule. They must outlive the last judgement.
    QueueCheckers(std::vector<std::unique_ptr<Checker>>& checkers, LogHistory& logs,
                  Violations& violations);

    model::QueueHistory& history() override { return history_; }
    void count(model::QueueRule rule) override;
    void report(model::QueueRule rule, const char* promise, Seen seen) override;

    // Before the message is sent. A due time of 0 stands for none.
    void on_job(std::string_view key, std::string_view value, std::uint64_t due_unix_ms);
    bool is_replay(PartitionKey log, std::uint64_t sequence) override;
    std::optional<std::uint64_t> due_time(PartitionKey log, std::uint64_t sequence) override;
    // Before the answer is sent. The type is Kafka's.
    void on_share_answer(TopicId topic_id, std::int32_t partition, std::int64_t offset,
                         std::int8_t type);
    bool was_sent(model::ShareAnswer answer, PartitionKey log, std::uint64_t sequence) override;

    // A worker was told that its acknowledgement has succeeded.
    void on_acknowledged(const GroupPartition& where, Sequence sequence);
    // A worker has got this content for the sequence.
    void on_received(const GroupPartition& where, Sequence sequence, std::uint64_t digest,
                     ReadIsolation isolation);
    // A share worker has acquired the sequence, and got no record for it.
    void on_acquired_gap(const GroupPartition& where, Sequence sequence, ReadIsolation isolation);
    // The group has settled every job.
    void on_drained(const GroupPartition& where);
    // These judge a trial during which nothing failed but the workers that ran a poison job.
    void on_trial_job(const GroupPartition& where, Sequence sequence, bool is_poison);
    // So many workers may get nothing, because a lease of theirs has run out.
    std::size_t suspect_count(const GroupPartition& where);
    void on_short_queue(const std::string& group, const std::vector<std::uint64_t>& job_counts,
                        bool is_fair);

  private:
    class RuleChecker;

    model::QueuePast::Fate fate_of(const GroupPartition& where, Sequence sequence);
    void judge(model::QueueRule rule, bool is_kept, const char* promise,
               const GroupPartition& where, Sequence sequence, const char* seen);

    LogHistory& logs_;
    std::array<RuleChecker*, model::QUEUE_RULE_COUNT> checkers_{};
    model::QueueHistory history_;
    std::unordered_map<std::uint64_t, std::uint64_t> due_times_;  // by digest
    // By topic, partition and sequence, with one bit for each type.
    std::map<TopicId, std::map<std::pair<std::uint64_t, std::uint64_t>, std::uint32_t>>
        share_answers_;
};

}  // namespace mortar::sim
