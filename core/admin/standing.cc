#include "core/admin/standing.h"

#include "core/base/assert.h"

namespace mortar {

Standing standing_of(const NodeStatus& node) {
    // MemberDirectory::why_excluded words these. The members that such a node has saved are out of date.
    if (node.trouble && node.trouble->code == ErrorCode::INVALID_CONFIG) {
        const std::string& reason = node.trouble->detail;
        if (reason.starts_with("this node has been removed")) return Standing::REMOVED;
        if (reason.starts_with("this node waits to join")) return Standing::JOINING;
    }
    const ClusterMember* self =
        node.members ? node.members->membership.find(node.node_id) : nullptr;
    return self != nullptr && !self->is_voter ? Standing::LEARNER : Standing::VOTER;
}

std::string_view standing_name(Standing standing) {
    switch (standing) {
        case Standing::VOTER:
            return "voter";
        case Standing::LEARNER:
            return "learner";
        case Standing::JOINING:
            return "joining";
        case Standing::REMOVED:
            return "removed";
    }
    MORTAR_UNREACHABLE();
}

}  // namespace mortar
