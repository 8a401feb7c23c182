#include "core/kafka/groups/modern_members.h"

#include "core/fiber/deadline.h"
#include "core/kafka/groups/modern_group.h"
#include "core/kafka/groups/protocol_change.h"

namespace mortar::kafka {
namespace {

constexpr Duration PATTERN_WAIT_MAX = seconds(2);
constexpr std::size_t LARGE_GROUP_BYTES = 64u << 10;
constexpr Duration UNPAUSED_HEARTBEAT_TIME_MAX = milliseconds(10);

// A failed write does not undo the change, so a repeated request changes nothing, and would get no assignment.
void repeat_lost_assignment(GroupRegistry::Entry& entry, const std::string& member_id,
                            const Catalog& catalog, ConsumerGroupHeartbeatResponse& response) {
    const ModernGroup& group = *entry.group->modern();
    std::erase_if(entry.uninformed,
                  [&group](const std::string& each) { return group.find_member(each) == nullptr; });
    if (entry.uninformed.erase(member_id) > 0 && response.member_epoch > JOIN_EPOCH)
        response.assignment = {to_topic_list(group.find_member(member_id)->assigned(), catalog)};
}

}  // namespace

ConsumerGroupHeartbeatResponse ModernMembers::heartbeat(
    Fiber& fiber, const ConsumerGroupHeartbeatRequest& request, Subscription subscription,
    GroupProtocol::Joiner sender, std::uint64_t token_id) {
    const MonoTime arrived_at = env_.clock.now();
    auto group = groups_.find(request.group);
    ModernGroup* modern = group == groups_.end() ? nullptr : group->second.group->modern();
    // It replaces the classic group only if it accepts the member.
    std::unique_ptr<GroupProtocol> converted;
    if (modern == nullptr) {
        if (groups_.find_share(request.group) != nullptr)
            return {{Code::GROUP_ID_NOT_FOUND, "a share group has that name"}};
        // Clients join again after this code, but may take Kafka's GROUP_ID_NOT_FOUND as final.
        if (request.member_epoch != JOIN_EPOCH)
            return {{Code::UNKNOWN_MEMBER_ID, "the member has been removed"}};
        const ClassicGroup* classic = groups_.find_classic(request.group);
        Result<ModernMembership> members =
            classic == nullptr ? ModernMembership()
                               : to_modern(classic->membership(), metadata_.catalog());
        if (!members.ok()) return {{Code::GROUP_ID_NOT_FOUND, members.error().detail}};
        converted = groups_.make_group(std::move(members).value());
        modern = converted->modern();
        modern->distrust_targets();
    }
    if (request.member.member_id.empty())
        sender.new_member_id = groups_.new_member_id(sender.client_id);
    ModernGroup::Arrival arrival{std::move(sender), arrived_at, {}};
    arrival.has_memory = groups_.memory_check(group, token_id);
    arrival.settings = metadata_.catalog().settings_of(GroupKind::KAFKA, request.group);
    ConsumerGroupHeartbeatResponse response =
        modern->on_heartbeat(request, std::move(subscription), arrival);
    const auto count_time = [&] {
        if (is_large(request.group))
            heartbeat_time_ = heartbeat_time_ + (env_.clock.now() - arrived_at);
    };
    if (!response.status.ok()) {
        count_time();
        return response;
    }
    if (group == groups_.end()) group = groups_.add_group(request.group, {});
    if (converted) groups_.replace_protocol(group, std::move(converted));
    groups_.recharge(group, token_id);
    const std::string member_id(request.member.member_id);
    repeat_lost_assignment(group->second, member_id, metadata_.catalog(), response);
    if (modern->is_unsaved()) groups_.after_change(group);
    count_time();
    const Code saved = groups_.wait_until_saved(fiber, request.group);
    if (saved == Code::NONE) return response;
    group = groups_.find(request.group);
    if (response.assignment && group != groups_.end()) group->second.uninformed.insert(member_id);
    return {{saved}};
}

JoinGroupResponse ModernMembers::join_modern(Fiber& fiber, Position group,
                                             const JoinGroupRequest& request,
                                             GroupProtocol::Joiner joiner, std::uint64_t token_id) {
    joiner.new_member_id =
        groups_.new_member_id(request.member.instance_id.value_or(joiner.client_id));
    const ModernGroup::Arrival arrival{std::move(joiner), env_.clock.now(),
                                       groups_.memory_check(group, token_id)};
    JoinGroupResponse response = group->second.group->modern()->join(request, arrival);
    if (response.code != Code::NONE) return response;
    groups_.recharge(group, token_id);
    groups_.after_change(group);
    const Code saved = groups_.wait_until_saved(fiber, request.group);
    return saved == Code::NONE ? response
                               : JoinGroupResponse{saved, std::string(request.member.member_id)};
}

SyncGroupResponse ModernMembers::sync_modern(Fiber& fiber, ModernGroup& group,
                                             const SyncGroupRequest& request) {
    SyncGroupResponse response = group.sync(request, env_.clock.now());
    if (response.code != Code::NONE) return response;
    const Code saved = groups_.wait_until_saved(fiber, request.claim.group);
    return saved == Code::NONE ? response : SyncGroupResponse{saved};
}

Result<Mutex::Guard> ModernMembers::await_pattern_turn(Fiber& fiber) {
    return matching_.lock(fiber, deadline_after(env_.clock, PATTERN_WAIT_MAX));
}

bool ModernMembers::is_large(std::string_view name) const {
    const auto group = groups_.find(name);
    return group != groups_.end() && group->second.size_bytes >= LARGE_GROUP_BYTES;
}

Result<void> ModernMembers::await_heartbeat_turn(Fiber& fiber) {
    const Mutex::Guard turn = MORTAR_TRY(heartbeat_turn_.lock(fiber));
    if (heartbeat_time_ < UNPAUSED_HEARTBEAT_TIME_MAX) return {};
    const Duration pause = std::exchange(heartbeat_time_, {}) / 4;
    return env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause));
}

}  // namespace mortar::kafka
