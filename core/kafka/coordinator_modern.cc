// The Coordinator's part in modern groups: it changes a group's protocol, and holds each response back until what it says is stored.
#include "core/fiber/deadline.h"
#include "core/kafka/coordinator.h"
#include "core/kafka/modern_group.h"
#include "core/kafka/protocol_change.h"

namespace mortar::kafka {
namespace {

constexpr Duration PATTERN_WAIT_MAX = seconds(2);
constexpr std::size_t LARGE_GROUP_BYTES = 64u << 10;
constexpr Duration UNPAUSED_HEARTBEAT_TIME_MAX = milliseconds(10);

// A failed write does not undo the change, so a repeated request changes nothing, and would get no assignment.
void repeat_lost_assignment(Coordinator::Entry& entry, const std::string& member_id,
                            const Catalog& catalog, ConsumerGroupHeartbeatResponse& response) {
    const ModernGroup& group = *entry.group->modern();
    std::erase_if(entry.uninformed,
                  [&group](const std::string& each) { return group.find_member(each) == nullptr; });
    if (entry.uninformed.erase(member_id) > 0 && response.member_epoch > JOIN_EPOCH)
        response.assignment = {to_topic_list(group.find_member(member_id)->assigned(), catalog)};
}

}  // namespace

ConsumerGroupHeartbeatResponse Coordinator::heartbeat(Fiber& fiber,
                                                      const ConsumerGroupHeartbeatRequest& request,
                                                      Subscription subscription,
                                                      GroupProtocol::Joiner sender,
                                                      std::uint64_t token_id) {
    const MonoTime arrived_at = env_.clock.now();
    auto group = groups_.find(request.group);
    ModernGroup* modern = group == groups_.end() ? nullptr : group->second.group->modern();
    // It replaces the classic group only if it accepts the member.
    std::unique_ptr<GroupProtocol> converted;
    if (modern == nullptr) {
        // Clients join again after this code, but may take Kafka's GROUP_ID_NOT_FOUND as final.
        if (request.member_epoch != JOIN_EPOCH)
            return {{Code::UNKNOWN_MEMBER_ID, "the member has been removed"}};
        const ClassicGroup* classic = find_classic(request.group);
        Result<ModernMembership> members =
            classic == nullptr ? ModernMembership()
                               : to_modern(classic->membership(), metadata_.catalog());
        if (!members.ok()) return {{Code::GROUP_ID_NOT_FOUND, members.error().detail}};
        converted = make_group(std::move(members).value());
        modern = converted->modern();
        modern->distrust_targets();
    }
    if (request.member.member_id.empty()) sender.new_member_id = new_member_id(sender.client_id);
    ModernGroup::Arrival arrival{std::move(sender), arrived_at, {}};
    arrival.has_memory = memory_check(group, token_id);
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
    if (group == groups_.end()) group = add_group(request.group, {});
    if (converted) replace_protocol(group, std::move(converted));
    recharge(group, token_id);
    const std::string member_id(request.member.member_id);
    repeat_lost_assignment(group->second, member_id, metadata_.catalog(), response);
    if (modern->is_unsaved()) after_change(group);
    count_time();
    const Code saved = wait_until_saved(fiber, request.group);
    if (saved == Code::NONE) return response;
    group = groups_.find(request.group);
    if (response.assignment && group != groups_.end()) group->second.uninformed.insert(member_id);
    return {{saved}};
}

JoinGroupResponse Coordinator::join_modern(Fiber& fiber, Groups::iterator group,
                                           const JoinGroupRequest& request,
                                           GroupProtocol::Joiner joiner, std::uint64_t token_id) {
    joiner.new_member_id = new_member_id(request.member.instance_id.value_or(joiner.client_id));
    JoinGroupResponse response = group->second.group->modern()->join(
        request, {std::move(joiner), env_.clock.now(), memory_check(group, token_id)});
    if (response.code != Code::NONE) return response;
    recharge(group, token_id);
    after_change(group);
    const Code saved = wait_until_saved(fiber, request.group);
    return saved == Code::NONE ? response
                               : JoinGroupResponse{saved, std::string(request.member.member_id)};
}

SyncGroupResponse Coordinator::sync_modern(Fiber& fiber, ModernGroup& group,
                                           const SyncGroupRequest& request) {
    SyncGroupResponse response = group.sync(request, env_.clock.now());
    if (response.code != Code::NONE) return response;
    const Code saved = wait_until_saved(fiber, request.claim.group);
    return saved == Code::NONE ? response : SyncGroupResponse{saved};
}

// Also for a request that has changed nothing: it may repeat one whose change is still being written, or was not written.
Code Coordinator::wait_until_saved(Fiber& fiber, std::string_view name) {
    const auto group = groups_.find(name);
    MORTAR_ASSERT(group != groups_.end());
    Entry& entry = group->second;
    if (entry.saved && entry.saved->outcome() && !entry.saved->outcome()->ok()) {
        entry.group->mark_unsaved();
        after_change(group);
    }
    if (!entry.saved) return Code::NONE;
    const Result<void> saved = wait_stored(fiber, Stored(*entry.saved));
    return saved.ok() ? Code::NONE : coordinator_code(saved.error());
}

Result<Mutex::Guard> Coordinator::await_pattern_turn(Fiber& fiber) {
    return matching_.lock(fiber, deadline_after(env_.clock, PATTERN_WAIT_MAX));
}

bool Coordinator::is_large(std::string_view name) const {
    const auto group = groups_.find(name);
    return group != groups_.end() && group->second.size_bytes >= LARGE_GROUP_BYTES;
}

Result<void> Coordinator::await_heartbeat_turn(Fiber& fiber) {
    const Mutex::Guard turn = MORTAR_TRY(heartbeat_turn_.lock(fiber));
    if (heartbeat_time_ < UNPAUSED_HEARTBEAT_TIME_MAX) return {};
    const Duration pause = std::exchange(heartbeat_time_, {}) / 4;
    return env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, pause));
}

std::function<bool(std::size_t)> Coordinator::memory_check(Groups::iterator group,
                                                           std::uint64_t token_id) {
    return [this, group, token_id](std::size_t wanted_bytes) {
        const bool is_new = group == groups_.end();
        const std::size_t bytes = is_new ? 0 : group->second.group->size_bytes();
        return wanted_bytes <= bytes ||
               has_memory(is_new, {payer_of(group, token_id), wanted_bytes - bytes});
    };
}

std::unique_ptr<GroupProtocol> Coordinator::make_group(ModernMembership members) const {
    const ModernGroup::Rules rules{
        options_.member_count_max, options_.session_timeout,
        std::min(options_.heartbeat_interval, options_.session_timeout / 3)};
    return std::make_unique<ModernGroup>(std::move(members), metadata_.catalog(), rules,
                                         env_.clock.now());
}

std::unique_ptr<GroupProtocol> Coordinator::decode_group(const StoredGroup& stored) const {
    if (stored.modern) {
        std::optional<ModernMembership> members = ModernMembership::decode(*stored.modern);
        if (!members) return nullptr;
        return make_group(std::move(*members));
    }
    std::optional<Membership> members = Membership::decode(stored.membership);
    if (!members) return nullptr;
    return make_group(std::move(*members));
}

void Coordinator::try_to_make_classic(Groups::iterator group) {
    const ModernGroup* modern = group->second.group->modern();
    if (modern == nullptr) return;
    if (std::optional<Membership> members = to_classic(modern->membership(), metadata_.catalog()))
        replace_protocol(group, make_group(std::move(*members)));
}

void Coordinator::replace_protocol(Groups::iterator group, std::unique_ptr<GroupProtocol> next) {
    auto& [name, entry] = *group;
    entry.group->fail_waiting(Code::REBALANCE_IN_PROGRESS);
    entry.group = std::move(next);
    entry.group->mark_unsaved();
    topics_.on_changed(name, *entry.group);
}

}  // namespace mortar::kafka
