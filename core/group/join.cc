// How a SUB becomes a member in the catalog, and the limit on members.
// A group has one mutation in flight at a time, which is too slow for a thousand SUBs after a failover. In a large group,
// the SUBs that arrive while one waits for the log therefore share its mutation.
// A SUB times out after 2 s, which may be less than the log needs for the changes ahead of it. Its join then keeps its place in the
// queue, and the member is reserved for the client's retry. The retry may come on another connection.
#include <algorithm>
#include <string>

#include "core/fiber/deadline.h"
#include "core/group/coordinator.h"

namespace mortar {

namespace {

// In a larger group, members that join at the same time share a mutation, and the assignment follows in another.
constexpr std::size_t LONE_JOIN_MEMBER_COUNT_MAX = 10;

}  // namespace

struct GroupCoordinator::JoinBatch {
    std::size_t count = 0;
    std::size_t admitted_count = 0;  // the others exceed the limit
    std::optional<Result<MutationId>> outcome;
    Event done;
};

Error GroupCoordinator::group_is_full() const {
    return make_error(ErrorCode::GROUP_MEMBER_LIMIT,
                      "the group has " + std::to_string(members_max_) +
                          " members, which is the limit (setting group_members_max)");
}

Result<void> GroupCoordinator::check_assignment_count(const LiveGroup& group,
                                                      const ConsumerGroup& state) {
    const std::size_t count_max = SHARED_ASSIGNMENT_COUNT_MAX / state.ownership.size();
    if (!state.is_shared() || count_max >= GROUP_MEMBER_COUNT_MAX ||
        group.consumers.size() + group.joining.size() < count_max)
        return {};
    return make_error(ErrorCode::GROUP_MEMBER_LIMIT,
                      "a shared group of a topic with " + std::to_string(state.ownership.size()) +
                          " partitions has at most " + std::to_string(count_max) + " members");
}

// Members that have ended count until their leave is committed.
Result<std::size_t> GroupCoordinator::free_places(const LiveGroup& group,
                                                  const Catalog& catalog) const {
    const ConsumerGroup* state = catalog.find_group(group.group_id);
    if (state == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "the group was deleted meanwhile");
    if (state->members.size() >= members_max_) return group_is_full();
    return members_max_ - state->members.size();
}

Result<MemberId> GroupCoordinator::commit_join(Fiber& fiber,
                                               const std::shared_ptr<LiveGroup>& group,
                                               MonoTime overdue_at) {
    const MonoTime deadline = deadline_after(env_.clock, LEAVE_WAIT_MAX);
    while (group->consumers.size() < members_max_) {
        if (!group->reserved.empty()) {
            MORTAR_SOMETIMES(true, "SUB takes a member that was committed too late for another");
            return group->reserved.extract(group->reserved.begin()).value();
        }
        // This may be the retry of the overdue SUB, so it waits for that member and does not propose a second one.
        const bool is_overdue =
            !group->joining.empty() && *group->joining.begin() <= env_.clock.now();
        if (!is_overdue) {
            MORTAR_TRY(
                check_assignment_count(*group, *metadata_.catalog().find_group(group->group_id)));
            Result<MemberId> joined = propose_join(fiber, *group, overdue_at);
            if (joined.ok()) return joined;
            // It may be committed yet, and others may have left the assignment to this one.
            queue_change(group);
            if (!joined.is(ErrorCode::GROUP_MEMBER_LIMIT)) return joined;
            MORTAR_SOMETIMES(true, "SUB waits for the place of a member that leaves");
        }
        const Result<void> waited = group->changed.wait(fiber, deadline);
        if (waited.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::METADATA_READ_ONLY,
                              "an earlier join or leave is not committed yet: retry");
        MORTAR_TRY(waited);
        MORTAR_TRY(check_group(*group));
    }
    return group_is_full();
}

Result<MemberId> GroupCoordinator::propose_join(Fiber& fiber, LiveGroup& group,
                                                MonoTime overdue_at) {
    const auto entry = group.joining.insert(overdue_at);
    const bool is_large = std::min(group.consumers.size() + group.joining.size(), members_max_) >
                          LONE_JOIN_MEMBER_COUNT_MAX;
    Result<MemberId> joined = is_large ? join_together(fiber, group) : join_alone(fiber, group);
    group.joining.erase(entry);
    if (overdue_at <= env_.clock.now()) group.changed.notify_all();
    return joined;
}

Result<MemberId> GroupCoordinator::join_alone(Fiber& fiber, LiveGroup& group) {
    const auto make = [&](const Catalog& catalog) -> Result<MutationBody> {
        MORTAR_TRY(free_places(group, catalog));
        return make_join(group, catalog);
    };
    return joined_member_id(MORTAR_TRY(propose(fiber, group, make)), 0);
}

Result<MemberId> GroupCoordinator::join_together(Fiber& fiber, LiveGroup& group) {
    if (group.open_batch == nullptr) group.open_batch = std::make_shared<JoinBatch>();
    const std::shared_ptr<JoinBatch> batch = group.open_batch;
    const std::size_t index = batch->count++;
    if (index == 0) commit_batch(fiber, group, *batch);
    // The proposal has its own deadline.
    while (!batch->outcome.has_value())
        MORTAR_TRY(batch->done.wait(fiber, NEVER, CancelMode::DEFERRED));
    const Result<MutationId>& outcome = *batch->outcome;
    if (outcome.is(ErrorCode::CANCELLED) && index > 0)
        return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: the node is stopping");
    if (outcome.is(ErrorCode::AUTH_FAILED) && index > 0)
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "the SUB that proposed this join was refused: retry");
    if (!outcome.ok()) return outcome.error();
    if (index >= batch->admitted_count) return group_is_full();
    const MemberId member_id = joined_member_id(*outcome, index);
    group.arriving.erase(member_id);
    return member_id;
}

void GroupCoordinator::commit_batch(Fiber& fiber, LiveGroup& group, JoinBatch& batch) {
    Result<MutationId> outcome =
        propose(fiber, group, [&](const Catalog& catalog) -> Result<MutationBody> {
            group.open_batch = nullptr;
            const std::size_t free_count = MORTAR_TRY(free_places(group, catalog));
            batch.admitted_count = std::min(batch.count, free_count);
            if (batch.admitted_count == 1) return make_join(group, catalog);
            return MutationBody(
                MembersJoined{group.group_id, static_cast<std::uint16_t>(batch.admitted_count)});
        });
    if (group.open_batch.get() == &batch) group.open_batch = nullptr;
    for (std::size_t i = 0; outcome.ok() && i < batch.admitted_count; ++i)
        group.arriving.insert(joined_member_id(*outcome, i));
    batch.outcome = std::move(outcome);
    batch.done.notify_all();
}

void GroupCoordinator::reserve(const std::shared_ptr<LiveGroup>& group, MemberId member_id) {
    group->reserved.insert(member_id);
    reservations_.push_back({group, member_id, deadline_after(env_.clock, RESERVATION_MAX)});
    reservation_timer_.arm(reservations_.front().until);
    // The join may have brought the assignment for the other members. They also keep the partitions that it has given to this one.
    if (group->arriving.empty()) carry_out(group);
}

void GroupCoordinator::expire_reservations() {
    while (!reservations_.empty() && reservations_.front().until <= env_.clock.now()) {
        const Reservation expired = std::move(reservations_.front());
        reservations_.pop_front();
        if (expired.group->reserved.erase(expired.member_id) > 0) queue_change(expired.group);
    }
    if (!reservations_.empty()) reservation_timer_.arm(reservations_.front().until);
}

}  // namespace mortar
