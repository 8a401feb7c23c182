// The Coordinator's part in reserved names: it learns whose members it has inherited, and removes those that may no longer join.
#include "core/kafka/coordinator.h"
#include "core/kafka/group_rights.h"
#include "core/kafka/reserved_name.h"
#include "core/kafka/shown_name.h"

namespace mortar::kafka {

void Coordinator::identify(std::string_view name, std::string_view member_id,
                           const std::shared_ptr<const Permissions>& permissions) {
    const auto group = groups_.find(name);
    Member* member =
        group == groups_.end() ? nullptr : group->second.group->member_with_id(member_id);
    if (member == nullptr || member->is_identified) return;
    member->identify(permissions);
    if (permissions != nullptr &&
        !may_use_name(*permissions, name, group->second.group->topics_of_member(member_id),
                      metadata_.catalog()))
        group->second.rights_version.reset();
}

void Coordinator::expel_intruders(std::string_view name, std::uint64_t rights_version) {
    const auto group = groups_.find(name);
    if (group == groups_.end() ||
        std::exchange(group->second.rights_version, rights_version) == rights_version)
        return;
    std::optional<ReservedName> reserved;
    GroupProtocol& members = *group->second.group;
    std::vector<std::string> intruders;
    members.visit_members([&](const std::string& member_id, const Member& member) {
        if (member.permissions == nullptr || reserves_group(*member.permissions, name)) return;
        if (!reserved) reserved.emplace(name, metadata_.catalog());
        if (!reserved->is_free() && !reserved->is_open_to(members.topics_of_member(member_id)))
            intruders.push_back(member_id);
    });
    if (intruders.empty()) return;
    members.expel(intruders, env_.clock.now());
    env_.log.warn("kafka_members_removed",
                  {{"group", shown_name(name)},
                   {"count", std::to_string(intruders.size())},
                   {"reason", "another token or user has reserved the name"}});
    after_change(group);
}

}  // namespace mortar::kafka
