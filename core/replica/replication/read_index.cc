#include "core/replica/replication/read_index.h"

#include <algorithm>

namespace mortar {
namespace {

// Further readers share the next request.
constexpr std::uint64_t UNANSWERED_READ_INDEX_COUNT_MAX = 8;

Error follows_no_leader() {
    return make_error(ErrorCode::STALE_LEADER_EPOCH, "this node follows no leader now");
}

}  // namespace

Result<ReadIndex::Confirmation> ReadIndex::confirm(Fiber& fiber, MonoTime deadline) {
    if (channel_ == nullptr) return follows_no_leader();
    // A request that is under way may have been answered before this call.
    wanted_ = asked_ + 1;
    const Confirmation confirmation{leader_epoch_, wanted_};
    ask_if_wanted();
    while (answered_ < confirmation.number)
        MORTAR_TRY(advanced_.wait(fiber, deadline));
    if (!holds(confirmation)) return follows_no_leader();
    if (confirmed_ < confirmation.number)
        return make_error(ErrorCode::FOLLOWER_LAG, "this node is not in sync");
    MORTAR_TRY(await_metadata(fiber, confirmation, deadline));
    return confirmation;
}

Result<void> ReadIndex::await_metadata(Fiber& fiber, const Confirmation& confirmation,
                                       MonoTime deadline) {
    const Sequence wanted = metadata_commit_seq_;
    while (holds(confirmation)) {
        if (logs_.find(METADATA_LOG)->commit_seq() >= wanted) return {};
        MORTAR_TRY(advanced_.wait(fiber, deadline));
    }
    return follows_no_leader();
}

Sequence ReadIndex::known_commit(const ReplicatedLog& log) const {
    const auto found = unreached_.find(log.key());
    return std::max(log.commit_seq(), found == unreached_.end() ? Sequence(0) : found->second);
}

void ReadIndex::begin(LeaderEpoch leader_epoch, peer::PeerChannel& channel) {
    if (!is_enabled_) return;
    leader_epoch_ = leader_epoch;
    channel_ = &channel;
}

void ReadIndex::await_base(const std::map<PartitionKey, LogEnd>& base) {
    if (channel_ == nullptr) return;
    for (const auto& [key, end] : base) {
        const ReplicatedLog* log = logs_.find(key);
        if (log == nullptr || log->commit_seq() < end.last) unreached_[key] = end.last;
    }
}

void ReadIndex::end() {
    channel_ = nullptr;
    unreached_.clear();
    void_confirmations();
}

void ReadIndex::void_confirmations() {
    void_through_ = answered_ = asked_ = std::max(asked_, wanted_);
    advanced_.notify_all();
    voided_.notify_all();
}

void ReadIndex::on_append(const peer::Append& append) {
    if (channel_ == nullptr) return;
    metadata_commit_seq_ = std::max(metadata_commit_seq_, append.metadata_commit_seq);
    for (const peer::AppendSection& section : append.sections) {
        if (section.log == METADATA_LOG) advanced_.notify_all();
        const ReplicatedLog* log = logs_.find(section.log);
        if (log != nullptr && log->commit_seq() >= section.commit_seq) {
            const auto found = unreached_.find(section.log);
            if (found != unreached_.end() && found->second <= log->commit_seq())
                unreached_.erase(found);
        } else {
            Sequence& unreached = unreached_[section.log];
            unreached = std::max(unreached, section.commit_seq);
        }
    }
}

void ReadIndex::on_reply(const peer::PeerChannel& channel, const peer::ReadIndexReply& reply) {
    if (channel_ != &channel || reply.leader_epoch != leader_epoch_ || reply.number <= answered_ ||
        reply.number > asked_)
        return;
    answered_ = reply.number;
    if (reply.is_confirmed) confirmed_ = reply.number;
    metadata_commit_seq_ = std::max(metadata_commit_seq_, reply.metadata_commit_seq);
    advanced_.notify_all();
    ask_if_wanted();
    logs_.find(METADATA_LOG)->advance_commit(reply.metadata_commit_seq);
}

void ReadIndex::ask_if_wanted() {
    if (wanted_ <= asked_ || asked_ - answered_ >= UNANSWERED_READ_INDEX_COUNT_MAX) return;
    asked_ = wanted_;
    channel_->send_message(peer::ReadIndexRequest{leader_epoch_, asked_});
}

}  // namespace mortar
