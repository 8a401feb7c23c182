#include "core/service/group_directory.h"

#include <algorithm>

namespace mortar {
namespace {

// Kafka members that are not consumers, such as Connect's workers, have no topics that would keep other tokens out.
bool is_closed_to(const Permissions& permissions, const GroupReport& group) {
    if (group.member_count == 0 || group.protocol_type.empty() ||
        group.protocol_type == "consumer" || group.protocol_type == "share")
        return false;
    return !permissions.has_own_groups() && !permissions.may_use_group(group.raw_name, "*");
}

bool may_use(const Permissions* permissions, const GroupReport& group) {
    if (permissions == nullptr) return true;
    if (permissions->consume.empty() && permissions->administer.empty()) return false;
    return permissions->covers_group(group.raw_name) && !is_closed_to(*permissions, group) &&
           std::ranges::all_of(group.used_topics, [&](const std::string& topic) {
               return permissions->may_use_group(group.raw_name, topic);
           });
}

bool may_view(const Permissions* permissions, const GroupReport& group) {
    return permissions == nullptr || permissions->monitor || may_use(permissions, group);
}

bool may_remove(const Permissions* permissions, const GroupReport& group) {
    if (permissions == nullptr) return true;
    return may_use(permissions, group) &&
           std::ranges::all_of(group.used_topics, [&](const std::string& topic) {
               return permissions->may_administer(topic);
           });
}

}  // namespace

void GroupDirectory::set_provider(GroupKind kind, std::unique_ptr<GroupProvider> provider) {
    MORTAR_ASSERT(provider == nullptr || providers_[kind] == nullptr);
    providers_[kind] = std::move(provider);
}

std::optional<std::uint64_t> GroupDirectory::free_bytes(GroupKind kind) const {
    const Result<GroupProvider*> provider = provider_of(kind);
    return provider.ok() ? (*provider)->free_bytes() : std::nullopt;
}

std::optional<TransactionReport> GroupDirectory::find_transaction(ProducerId producer_id) const {
    const Result<GroupProvider*> provider = provider_of(GroupKind::KAFKA);
    return provider.ok() ? (*provider)->find_transaction(producer_id) : std::nullopt;
}

Result<GroupProvider*> GroupDirectory::provider_of(GroupKind kind) const {
    if (metadata_.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    const auto found = providers_.find(kind);
    if (found != providers_.end() && found->second != nullptr) return found->second.get();
    return make_error(ErrorCode::QUORUM_LOST, "this node does not serve such groups now");
}

Result<void> GroupDirectory::load(Fiber& fiber, GroupKind kind) const {
    return MORTAR_TRY(provider_of(kind))->load(fiber);
}

Result<void> GroupDirectory::list(Fiber& fiber, GroupKind kind, const Permissions* viewer,
                                  const std::optional<std::string>& after,
                                  const GroupVisitor& visit) const {
    return MORTAR_TRY(provider_of(kind))->list(fiber, after, [&](const GroupReport& group) {
        return !may_view(viewer, group) || visit(group);
    });
}

Result<GroupReport> GroupDirectory::describe(Fiber& fiber, GroupKind kind, Caller* caller,
                                             const std::string& name) const {
    GroupProvider& provider = *MORTAR_TRY(provider_of(kind));
    GroupReport group = MORTAR_TRY(provider.describe(fiber, name));
    if (caller != nullptr)
        MORTAR_TRY(caller->require(may_view(caller->permissions(), group), "use group", name));
    return group;
}

Result<void> GroupDirectory::seek(Fiber& fiber, GroupKind kind, Caller& caller,
                                  const std::string& name, const GroupTarget& target) {
    const char* action = kind == GroupKind::KAFKA ? "move Kafka group" : "move group";
    const GroupReport group = MORTAR_TRY(describe(fiber, kind, &caller, name));
    const Topic* topic = metadata_.catalog().find_topic(target.topic_id);
    if (topic == nullptr || !group.used_topics.contains(topic->name))
        return make_error(ErrorCode::GROUP_EXISTS_MISMATCH, "the group does not read that topic");
    MORTAR_TRY(caller.require(may_use(caller.permissions(), group), action, name));
    caller.audit_start(action, name);
    Result<void> moved = MORTAR_TRY(provider_of(kind))->seek(fiber, group, target);
    caller.audit(action, name, moved.ok() ? nullptr : &moved.error());
    return moved;
}

Result<std::vector<SeekEffect>> GroupDirectory::preview_seek(Fiber& fiber, GroupKind kind,
                                                             Caller& caller,
                                                             const std::string& name,
                                                             const GroupTarget& target) const {
    const GroupReport group = MORTAR_TRY(describe(fiber, kind, &caller, name));
    const Topic* topic = metadata_.catalog().find_topic(target.topic_id);
    if (topic != nullptr && group.used_topics.contains(topic->name))
        return MORTAR_TRY(provider_of(kind))->preview_seek(fiber, group, target);
    return make_error(ErrorCode::GROUP_EXISTS_MISMATCH, "the group does not read that topic");
}

Result<void> GroupDirectory::remove(Fiber& fiber, GroupKind kind, Caller& caller,
                                    const std::string& name) {
    const char* action = kind == GroupKind::KAFKA ? "delete Kafka group" : "delete group";
    const GroupReport group = MORTAR_TRY(describe(fiber, kind, &caller, name));
    MORTAR_TRY(caller.require(may_remove(caller.permissions(), group), action, name));
    caller.audit_start(action, name);
    Result<void> removed = MORTAR_TRY(provider_of(kind))->remove(fiber, group);
    caller.audit(action, name, removed.ok() ? nullptr : &removed.error());
    return removed;
}

Result<void> GroupDirectory::import_offsets(Fiber& fiber, const GroupImport& group) {
    return MORTAR_TRY(provider_of(GroupKind::KAFKA))->import_offsets(fiber, group);
}

}  // namespace mortar
