// GroupMembers serves the requests of the classic group protocol, and removes members of either protocol.
// Errors:   as Kafka codes, since a client acts on them.
// Suspends: what takes Fiber&. The end of the term ends every wait.
// Durable:  an assignment for which it returned NONE.
#pragma once

#include "core/kafka/groups/modern_members.h"

namespace mortar::kafka {

inline constexpr Duration SESSION_TIMEOUT_MIN = seconds(1);
inline constexpr Duration SESSION_TIMEOUT_MAX = seconds(1800);

class GroupMembers {
  public:
    GroupMembers(Env& env, const MetadataLog& metadata, GroupRegistry& groups,
                 ModernMembers& modern)
        : env_(env), metadata_(metadata), groups_(groups), modern_(modern) {}

    // token_id: of the caller's named token, or 0.
    JoinGroupResponse join(Fiber& fiber, const JoinGroupRequest& request,
                           ClassicGroup::Joiner joiner, std::uint64_t token_id = 0);
    SyncGroupResponse sync(Fiber& fiber, const SyncGroupRequest& request);
    Code heartbeat(const MemberClaim& claim);
    // Returns a code for each member.
    std::vector<Code> leave(const LeaveGroupRequest& request);

    // Removes the member, if there is one.
    void expel(std::string_view name, std::string_view member_id);
    // A member's permissions are not stored, so a new leader takes them from the member's first request.
    void identify(std::string_view name, std::string_view member_id,
                  const std::shared_ptr<const Permissions>& permissions);
    // Removes the members that could not join now, because others have reserved the name. rights_version: as in Node.
    void expel_intruders(std::string_view name, std::uint64_t rights_version);

  private:
    Env& env_;
    const MetadataLog& metadata_;
    GroupRegistry& groups_;
    ModernMembers& modern_;
};

}  // namespace mortar::kafka
