// SourceAccess is who may do what at the source, and what the source hides from this program's user.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/wire/import_ops.h"

namespace mortar::migrate {

struct SourceAcl {
    wire::ImportedAcl binding;
    std::string text;     // in Kafka's terms
    std::string refusal;  // why it cannot exist in MortarMQ, or empty

    bool is_for_all_names() const { return !binding.is_prefix && binding.name == "*"; }
};

struct SourceAccess {
    enum class AclSight : std::uint8_t {
        COMPLETE,
        DOUBTFUL,  // the source enforces ACLs and lists none, as it also does for a user who may not see them
        HIDDEN,
    };

    AclSight acl_sight = AclSight::COMPLETE;
    std::vector<SourceAcl> acls = {};
    std::optional<std::vector<std::string>> scram_users = {};  // nothing if they cannot be listed
    std::vector<SourceAcl> hiding_acls = {};  // denials on topics that this user may not describe
    bool may_hide_topics = false;
    bool may_hide_groups = false;
};

}  // namespace mortar::migrate
