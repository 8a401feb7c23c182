#include "sim/checkers/queue_checkers.h"

#include <fmt/ranges.h>

#include "sim/checkers/subjects.h"

namespace mortar::sim {

class QueueCheckers::RuleChecker final : public Checker {
  public:
    static constexpr int FIRST_NUMBER = 140;

    using Checker::add_checks;
    using Checker::Checker;
    using Checker::judge;
};

QueueCheckers::QueueCheckers(std::vector<std::unique_ptr<Checker>>& checkers, LogHistory& logs,
                             Violations& violations)
    : logs_(logs) {
    int number = RuleChecker::FIRST_NUMBER;
    for (RuleChecker*& checker : checkers_) {
        auto added = std::make_unique<RuleChecker>(number++, violations);
        checker = added.get();
        checkers.push_back(std::move(added));
    }
}

void QueueCheckers::count(model::QueueRule rule) {
    checkers_.at(static_cast<std::size_t>(rule))->add_checks(1);
}

void QueueCheckers::report(model::QueueRule rule, const char* promise, Seen seen) {
    checkers_.at(static_cast<std::size_t>(rule))->judge(false, promise, [&seen] {
        return std::move(seen);
    });
}

void QueueCheckers::judge(model::QueueRule rule, bool is_kept, const char* promise,
                          const GroupPartition& where, Sequence sequence, const char* seen) {
    if (is_kept) return count(rule);
    report(rule, promise,
           {fmt::format("{} sequence {}: {}", name_of(where), sequence.value, seen),
            about(where, sequence.value)});
}

void QueueCheckers::on_job(std::string_view key, std::string_view value,
                           std::uint64_t due_unix_ms) {
    const ByteSpan key_bytes = as_byte_span(key);
    const ByteSpan value_bytes = as_byte_span(value);
    due_times_[payload_digest(key_bytes.data(), key.size(), value_bytes.data(), value.size())] =
        due_unix_ms;
}

bool QueueCheckers::is_replay(PartitionKey log, std::uint64_t sequence) {
    const std::optional<SeenRecord> record = logs_.find(log, sequence);
    return record && record->original_digest;
}

std::optional<std::uint64_t> QueueCheckers::due_time(PartitionKey log, std::uint64_t sequence) {
    if (due_times_.empty()) return std::nullopt;
    const std::optional<SeenRecord> record = logs_.find(log, sequence);
    const auto found = record ? due_times_.find(record->digest) : due_times_.end();
    return found == due_times_.end() ? std::nullopt : std::optional(found->second);
}

void QueueCheckers::on_share_answer(TopicId topic_id, std::int32_t partition, std::int64_t offset,
                                    std::int8_t type) {
    share_answers_[topic_id][{partition, offset + 1}] |= 1U << type;
}

bool QueueCheckers::was_sent(model::ShareAnswer answer, PartitionKey log, std::uint64_t sequence) {
    const auto topic = share_answers_.find(log.topic_id);
    if (topic == share_answers_.end()) return true;
    return (topic->second[{log.partition.value, sequence}] >> std::to_underlying(answer) & 1) != 0;
}

model::QueuePast::Fate QueueCheckers::fate_of(const GroupPartition& where, Sequence sequence) {
    const model::QueuePast& past = history_[{where.group_id.value, where.key.partition.value}];
    const auto found = past.messages.find(sequence.value);
    return found == past.messages.end() ? model::QueuePast::Fate::OPEN : found->second.fate;
}

void QueueCheckers::on_acknowledged(const GroupPartition& where, Sequence sequence) {
    judge(model::QueueRule::SETTLED_STAYS,
          fate_of(where, sequence) == model::QueuePast::Fate::ACKNOWLEDGED,
          "an acknowledgement is answered only after its commit", where, sequence,
          "a worker was told of a success that no leader has committed");
}

void QueueCheckers::on_received(const GroupPartition& where, Sequence sequence,
                                std::uint64_t digest, ReadIsolation isolation) {
    const std::optional<SeenRecord> record = logs_.find(where.key, sequence.value);
    judge(model::QueueRule::ACCOUNTING, record && !record->is_gap && record->digest == digest,
          "a worker gets the message that was stored", where, sequence, "it gets another");
    if (!record || isolation == ReadIsolation::UNCOMMITTED) return;
    judge(model::QueueRule::ACCOUNTING, logs_.outcome_of(where.key, *record) == SeenMarker::COMMIT,
          "with read_committed, a worker gets only committed messages", where, sequence,
          "its transaction is open or aborted");
}

void QueueCheckers::on_acquired_gap(const GroupPartition& where, Sequence sequence,
                                    ReadIsolation isolation) {
    judge(model::QueueRule::ACCOUNTING,
          !logs_.first_message(where.key, sequence, sequence, isolation),
          "a share worker gets the record of every message that it acquires", where, sequence,
          "it looks like a gap");
}

void QueueCheckers::on_drained(const GroupPartition& where) {
    const PartitionKey twin{where.key.topic_id.next(), where.key.partition};
    std::set<std::uint64_t> lettered;
    for (std::uint64_t at = 1; const std::optional<SeenRecord> letter = logs_.find(twin, at);
         ++at) {
        if (letter->death && letter->death->group_id == where.group_id.value)
            lettered.insert(letter->death->sequence);
    }
    for (const auto& [sequence, committed] :
         history_[{where.group_id.value, where.key.partition.value}].messages) {
        if (committed.fate != model::QueuePast::Fate::DEAD) continue;
        judge(model::QueueRule::ACCOUNTING, lettered.contains(sequence),
              "every job ends acknowledged or as a dead letter", where, Sequence(sequence),
              "it was given up without a letter");
    }
}

void QueueCheckers::on_trial_job(const GroupPartition& where, Sequence sequence, bool is_poison) {
    using enum model::QueuePast::Fate;
    judge(model::QueueRule::INNOCENCE,
          fate_of(where, sequence) == (is_poison ? DEAD : ACKNOWLEDGED),
          "a poison job dies, and the jobs beside it do not", where, sequence,
          is_poison ? "the poison job is not dead" : "an innocent job was not acknowledged");
}

std::size_t QueueCheckers::suspect_count(const GroupPartition& where) {
    return history_[{where.group_id.value, where.key.partition.value}].suspects.size();
}

void QueueCheckers::on_short_queue(const std::string& group,
                                   const std::vector<std::uint64_t>& job_counts, bool is_fair) {
    if (is_fair) return count(model::QueueRule::FAIR_SHARES);
    report(model::QueueRule::FAIR_SHARES, "every idle worker gets some jobs of a short queue",
           {fmt::format("the workers of {} get {}", group, fmt::join(job_counts, ", ")),
            about(group)});
}

}  // namespace mortar::sim
