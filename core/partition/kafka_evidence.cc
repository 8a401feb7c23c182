#include "core/partition/kafka_evidence.h"

#include <algorithm>

#include "core/log/record.h"

namespace mortar {

void KafkaEvidence::on_writer_ended(Writer writer) {
    std::optional<std::uint64_t>& ended_at = histories_[writer].ended_at;
    if (!ended_at) ended_at = lost_count_;
}

void KafkaEvidence::on_commit(Writer writer, LeaderEpoch leader_epoch,
                              const LastSequences& partitions) {
    histories_[writer].decisions.push_back({true, leader_epoch, lost_count_, partitions});
    for (const auto& [key, last] : partitions) {
        Committed& known = committed_[key];
        if (last > known.last) known = {last, leader_epoch};
    }
}

void KafkaEvidence::on_abort(Writer writer, LeaderEpoch leader_epoch) {
    histories_[writer].decisions.push_back({false, leader_epoch, lost_count_});
}

void KafkaEvidence::on_position(PartitionKey key, Sequence sequence) {
    // A client can commit any number, and a gap up to this one would leave no room for new messages.
    if (sequence.value > GAP_LAST_MAX.value / 2) return;
    positions_[key] = std::max(positions_[key], sequence);
}

Sequence KafkaEvidence::reached(PartitionKey key, LeaderEpoch end_epoch) const {
    const auto position = positions_.find(key);
    const Sequence read = position == positions_.end() ? Sequence(0) : position->second;
    const auto committed = committed_.find(key);
    // If the log went on without these records, a forced election has given them up.
    if (committed == committed_.end() || committed->second.leader_epoch < end_epoch) return read;
    return std::max(read, committed->second.last);
}

// An abort names no sequences. So the first commit that reaches the batch covers it only if no abort can lie between the two.
std::optional<KnownOutcome> KafkaEvidence::outcome_of(PartitionKey key, const OpenTransaction& open,
                                                      LeaderEpoch batch_epoch) const {
    const auto history = histories_.find({open.producer_id, open.generation});
    if (history == histories_.end()) return std::nullopt;
    std::optional<std::uint64_t> before_batch_at = history->second.begun_at;
    bool has_abort = false;
    for (const Decision& decision : history->second.decisions) {
        const auto found = decision.partitions.find(key);
        const Sequence last = found == decision.partitions.end() ? Sequence(0) : found->second;
        if (decision.leader_epoch < batch_epoch || (last > Sequence(0) && last < open.last)) {
            before_batch_at = decision.decided_at;
            has_abort = false;
        } else if (!decision.is_commit) {
            has_abort = true;
        } else if (last > Sequence(0)) {
            if (last > open.last && (has_abort || before_batch_at != decision.decided_at))
                return std::nullopt;
            return KnownOutcome{true, last};
        }
    }
    if (before_batch_at && before_batch_at == history->second.ended_at) return KnownOutcome{false};
    return std::nullopt;
}

}  // namespace mortar
