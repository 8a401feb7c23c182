#include "core/kafka/groups/reserved_name.h"

#include <algorithm>

#include "core/kafka/groups/group_rights.h"
#include "core/kafka/protocol/topic_names.h"

namespace mortar::kafka {
namespace {

// As with a token's patterns, an ACL for every group reserves none.
bool asks_for_group(const Acl& acl, std::string_view group) {
    return acl.kind == ResourceKind::GROUP && !acl.is_denial &&
           (acl.right == Right::CONSUME || acl.right == Right::ALL) &&
           (acl.is_prefix || acl.name != ACL_WILDCARD) && acl.covers(group);
}

}  // namespace

ReservedName::ReservedName(std::string_view group, const Catalog& catalog) : acls_(catalog.acls()) {
    for (const auto& [token_id, token] : catalog.tokens().all()) {
        const Permissions& owner = token.grant.permissions;
        if (!owner.consume.empty() && reserves_group(owner, group)) tokens_.push_back(&owner);
    }
    for (const Acl& acl : acls_.all()) {
        if (asks_for_group(acl, group) &&
            acls_.allows({acl.user, acl.host, Right::CONSUME, ResourceKind::GROUP, group}))
            users_.push_back(&acl);
    }
}

bool ReservedName::is_open_to(const TopicNames& topics) const {
    if (topics.empty()) return is_free();
    for (const Permissions* owner : tokens_) {
        if (may_consume_all(*owner, topics)) return true;
    }
    bool has_consumer = !tokens_.empty();
    for (const Acl* owner : users_) {
        // A prefix may cover the groups of tokens that were there first, and their consumers keep no user out.
        if (owner->is_prefix && !may_read(*owner, topics)) continue;
        if (may_read(*owner, topics)) return true;
        // Tools create a consumer's ACLs one resource at a time, and the one for its group may come first.
        has_consumer = has_consumer || acls_.allows_some({owner->user, owner->host, Right::CONSUME,
                                                          ResourceKind::TOPIC});
    }
    return !has_consumer;
}

bool ReservedName::may_read(const Acl& owner, const TopicNames& topics) const {
    return std::ranges::all_of(topics, [&](const std::string& native_name) {
        const std::optional<std::string> topic = kafka_topic_name(native_name);
        return topic &&
               acls_.allows({owner.user, owner.host, Right::CONSUME, ResourceKind::TOPIC, *topic});
    });
}

}  // namespace mortar::kafka
