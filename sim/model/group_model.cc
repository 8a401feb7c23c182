#include "sim/model/group_model.h"

#include <algorithm>

namespace mortar::sim::model {
namespace {

constexpr Time GATHERING = 2 * SECOND;

}  // namespace

GroupModel::GroupModel(Context& context, GroupHistory& history, const Joins& joins,
                       std::uint64_t previous_member_count)
    : context_(context),
      history_(history),
      joins_(joins),
      awaited_count_(previous_member_count),
      gathering_ends_(context.now() + GATHERING),
      is_gathered_(previous_member_count == 0) {}

void GroupModel::restore(const Progress& progress) {
    partitions_.emplace_back(context_, history_, partitions_.size(), progress);
    was_complete_ = false;
}

bool GroupModel::is_full() const {
    return members_.size() >= context_.settings().members_max;
}

void GroupModel::add(const std::shared_ptr<Member>& member) {
    context_.expect(!is_full(), "G1: a group has no more members than its limit", {history_.name},
                    "member {} is one too many", member->state.id());
    members_[member->state.id()] = member;
    ++joined_count_;
    is_gathered_ = is_gathered_ || members_.size() >= awaited_count_;
}

void GroupModel::remove(const Member& member) {
    members_.erase(member.state.id());
    ++left_count_;
}

void GroupModel::on_notice(const Notice& notice, Member& member) {
    const Place where{history_.name, notice.topic, notice.partition};
    if (!context_.expect(notice.topic == history_.topic && notice.group == history_.id &&
                             notice.partition < partitions_.size(),
                         "G5: a NOTICE names a partition of the member's group", where,
                         "it is for group {}", notice.group))
        return;
    // One that was back may be gone again by the time that the assignment is committed.
    context_.expect(joins_.count >= awaited_count_ || context_.now() >= gathering_ends_,
                    "G6: after a failover, partitions are assigned when all members are back or "
                    "after 2 s",
                    where, "{} of {} are back, with {} ms left", members_.size(), awaited_count_,
                    (gathering_ends_ - context_.now()) / MILLISECOND);
    if (notice.is_revoke) ++revoked_count_;
    member.state.on_notice(notice, partitions_[notice.partition]);
    member.pulls.on_notice();
}

void GroupModel::check_assignment() {
    if (!is_gathered_ && !context_.is_late(gathering_ends_)) return;
    const Place where{history_.name};
    std::uint64_t fewest = partitions_.size();
    std::uint64_t most = 0;
    std::uint64_t assigned = 0;
    for (const auto& [id, member] : members_) {
        const auto& holdings = member->state.holdings();
        if (std::ranges::any_of(holdings, [](const auto& each) { return each.second.is_revoked; }))
            return;
        fewest = std::min<std::uint64_t>(fewest, holdings.size());
        most = std::max<std::uint64_t>(most, holdings.size());
        assigned += holdings.size();
    }
    if (!members_.empty()) {
        context_.expect(assigned == partitions_.size() && most <= fewest + 1,
                        "G5, G6: all partitions are assigned, and balanced to within one", where,
                        "{} members hold {} of {} partitions, between {} and {} each",
                        members_.size(), assigned, partitions_.size(), fewest, most);
    }
    if (was_complete_ && !joins_.has_unseen && joined_count_ + left_count_ <= 1) {
        const std::uint64_t needed = joined_count_ == 1 ? partitions_.size() / members_.size() : 0;
        context_.expect(revoked_count_ <= needed, "G5: as few partitions as possible move", where,
                        "{} of {} were revoked after {} joins and {} leaves", revoked_count_,
                        partitions_.size(), joined_count_, left_count_);
    }
    was_complete_ = true;
    joined_count_ = left_count_ = revoked_count_ = 0;
}

}  // namespace mortar::sim::model
