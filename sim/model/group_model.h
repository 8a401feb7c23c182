// One group during one leader's term: who its members are and how its partitions are spread. Guarantees G1, G5 and G6.
#pragma once

#include "sim/model/pull_model.h"

namespace mortar::sim::model {

struct Member {
    Member(Context& context, const GroupHistory& group, Connection connection,
           const Subscribe& request, const Subscribed& result)
        : state(context, group, connection, request, result), pulls(context, state) {}

    MemberModel state;
    PullModel pulls;
};

// The SUBs that have named a group in this term. They may come before the leader knows the group.
struct Joins {
    std::uint64_t count = 0;
    bool has_unseen = false;  // one ended without OK, so its member may have joined and left unseen
};

class GroupModel {
  public:
    // previous_member_count: of the last term.
    GroupModel(Context& context, GroupHistory& history, const Joins& joins,
               std::uint64_t previous_member_count);

    const GroupHistory& history() const { return history_; }
    // In order of the partitions.
    void restore(const Progress& progress);
    std::deque<PartitionModel>& partitions() { return partitions_; }
    const std::map<std::uint64_t, std::shared_ptr<Member>>& members() const { return members_; }
    bool is_full() const;
    bool is_deleted() const { return is_deleted_; }
    void mark_deleted() { is_deleted_ = true; }

    void add(const std::shared_ptr<Member>& member);
    void remove(const Member& member);
    void on_notice(const Notice& notice, Member& member);
    // While the broker is idle and no change of any group is under way.
    void check_assignment();

  private:
    Context& context_;
    GroupHistory& history_;
    const Joins& joins_;
    std::deque<PartitionModel> partitions_;
    std::map<std::uint64_t, std::shared_ptr<Member>> members_;  // by id
    bool is_deleted_ = false;

    std::uint64_t awaited_count_;
    Time gathering_ends_;
    bool is_gathered_;

    // Since the assignment was last seen complete.
    bool was_complete_ = false;
    std::uint64_t joined_count_ = 0;
    std::uint64_t left_count_ = 0;
    std::uint64_t revoked_count_ = 0;
};

}  // namespace mortar::sim::model
