#include "core/session/access.h"

#include <utility>

namespace mortar {
namespace {

constexpr const char* RESERVED_GROUP_REASON =
    ": another token or user has reserved the name, so it takes a token with a --group pattern for "
    "it";

// Nothing unless the request changes an existing topic through TopicAdmin.
std::optional<TopicAction> topic_action(const DeclareRequest& request) {
    if (request.manage) {
        if (request.manage->action == wire::ManageAction::ALTER) return TopicAction::ALTER;
        if (request.manage->action == wire::ManageAction::CONFIGURE) return TopicAction::ALTER;
        if (request.manage->action == wire::ManageAction::RECONFIGURE) return TopicAction::ALTER;
        if (request.manage->action == wire::ManageAction::PURGE) return TopicAction::PURGE;
        if (request.manage->action == wire::ManageAction::ADD_PARTITIONS) return TopicAction::GROW;
    } else if ((request.flags & wire::DECLARE_FLAG_DELETE) != 0 &&
               (request.flags & wire::DECLARE_FLAG_GROUP) == 0) {
        return TopicAction::DELETE;
    }
    return std::nullopt;
}

// For the other requests. Empty for one that changes nothing, or only creates.
std::string_view destructive_action(const DeclareRequest& request) {
    if (!request.manage)
        return (request.flags & wire::DECLARE_FLAG_DELETE) != 0 ? "delete group" : "";
    if (request.manage->action == wire::ManageAction::GIVE_UP)
        return "give up lost messages of topic";
    if (request.manage->action == wire::ManageAction::RAISE_FORMAT)
        return "raise the storage format";
    if (request.manage->action == wire::ManageAction::TRANSFER_LEADERSHIP)
        return "transfer the leadership";
    if (request.manage->action == wire::ManageAction::CHANGE_MEMBERS) return "change the members";
    if (request.manage->action == wire::ManageAction::ADOPT_OBJECTS)
        return (request.manage->fields & wire::ADOPT_ACCEPTS_LOSS) != 0
                   ? "accept the loss of objects"
                   : "adopt objects";
    return {};
}

std::string audited_name(const DeclareRequest& request) {
    if (!request.manage || request.manage->action != wire::ManageAction::CHANGE_MEMBERS)
        return request.name;
    const MembershipChange& change = request.manage->members;
    std::string text = change.cancels ? "cancel," : "";
    for (const MembershipChange::Added& node : change.added)
        text += "add " + std::to_string(node.node_id.value) + " at " + node.addr + ",";
    for (const NodeId node_id : change.removed)
        text += "remove " + std::to_string(node_id.value) + ",";
    return text.substr(0, text.rfind(','));
}

// No token opens an internal topic. A request by name fails anyway, because the name is not valid.
Result<void> check_not_internal(const MetadataLog* metadata, TopicId topic_id) {
    const Topic* topic = metadata == nullptr ? nullptr : metadata->catalog().find_topic(topic_id);
    if (topic == nullptr || !topic->is_internal()) return {};
    return make_error(ErrorCode::UNKNOWN_TOPIC, "that id belongs to an internal topic");
}

std::optional<TopicId> topic_id_in(const QueryRequest& query) {
    if (const auto* read = std::get_if<wire::Read>(&query)) return read->topic_id;
    if (const auto* locate = std::get_if<wire::Locate>(&query)) return locate->topic_id;
    if (const auto* seek = std::get_if<wire::Seek>(&query)) return seek->topic_id;
    return std::nullopt;
}

}  // namespace

Result<const Topic*> Access::find_topic(TopicId topic_id) const {
    if (auth_.metadata->is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    const Topic* topic = catalog().find_topic(topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "no topic has that id");
    return topic;
}

Result<void> Access::check_new_publish(TopicId topic_id) {
    const Topic& topic = *MORTAR_TRY(find_topic(topic_id));
    MORTAR_TRY(require(permissions()->may_publish(topic.name), "publish to", topic));
    last_published_ = topic_id;
    return {};
}

Result<void> Access::check_subscribe(std::string_view group, TopicId topic_id) {
    MORTAR_TRY(check_not_internal(auth_.metadata, topic_id));
    if (permissions() == nullptr) return {};
    const Topic& topic = *MORTAR_TRY(find_topic(topic_id));
    MORTAR_TRY(require(permissions()->may_consume(topic.name), "consume", topic));
    Result<void> allowed = require(permissions()->may_join_group(group), "use group", group);
    if (allowed.ok()) joining_ = group;
    if (allowed.ok() || permissions()->has_own_groups()) return allowed;
    return make_error(ErrorCode::NOT_AUTHORIZED, allowed.error().detail + RESERVED_GROUP_REASON);
}

Result<void> Access::check_memberships(const std::vector<GroupId>& groups) const {
    const auto check_name = [this](const std::string& name) -> Result<void> {
        if (permissions() == nullptr || permissions()->may_join_group(name)) return {};
        return make_error(
            ErrorCode::NOT_AUTHORIZED,
            "token " + principal().name + " may not use group " + name + RESERVED_GROUP_REASON);
    };
    if (joining_) MORTAR_TRY(check_name(*joining_));
    for (const GroupId group_id : groups) {
        if (const ConsumerGroup* group = catalog().find_group(group_id))
            MORTAR_TRY(check_name(group->name));
    }
    return {};
}

Result<void> Access::check(DeclareRequest& request) {
    if (permissions() == nullptr) return {};
    if (request.manage && request.manage->action == wire::ManageAction::DESCRIBE_MEMBERS)
        return check_administrator("list the members");
    if (request.manage && request.manage->action == wire::ManageAction::ASSESS_ADOPTION)
        return check_administrator("adopt objects");
    if (request.manage && wire::is_about_cluster(request.manage->action))
        return check_administrator(destructive_action(request));
    if (request.manage && wire::is_about_loss(request.manage->action))
        return check_administrator("give up lost messages");
    const bool is_of_group = !request.manage && (request.flags & wire::DECLARE_FLAG_GROUP) != 0;
    return is_of_group ? check_group(request) : check_topic(request);
}

Result<void> Access::check_topic(DeclareRequest& request) {
    const std::string& name = request.name;
    request.may_publish = permissions()->may_publish(name);
    if (permissions()->may_administer(name)) return {};
    if (const std::optional<TopicAction> action = topic_action(request))
        return require(*action, name);
    // A preview is refused as its request would be, so that nobody confirms in vain.
    if (request.manage && wire::is_preview(request.manage->action)) {
        const bool purges = request.manage->action == wire::ManageAction::PREVIEW_PURGE;
        return require(purges ? TopicAction::PURGE : TopicAction::ALTER, name);
    }
    // Applications declare their topics at every start, which only looks up those that exist.
    request.may_create = false;
    if (catalog().find_topic(name) != nullptr)
        return require(permissions()->may_see(name), "use topic", name);
    if (request.manage || (request.flags & wire::DECLARE_FLAG_LOOKUP) != 0)
        return make_error(ErrorCode::UNKNOWN_TOPIC);
    return require(TopicAction::CREATE, name);
}

Result<void> Access::check_group(DeclareRequest& request) {
    const ConsumerGroup* group = catalog().find_group(request.name);
    if (group == nullptr)
        return make_error(ErrorCode::UNKNOWN_TOPIC, "there is no group of that name");
    request.group_topic = group->topic_id;
    const std::string& topic = catalog().find_topic(group->topic_id)->name;
    if ((request.flags & wire::DECLARE_FLAG_DELETE) == 0)
        return require(permissions()->may_see_group(group->name, topic), "use group", group->name);
    return require(permissions()->covers_group(group->name) && permissions()->may_administer(topic),
                   "delete group", group->name);
}

Result<void> Access::check(const QueryRequest& query) {
    if (const std::optional<TopicId> topic_id = topic_id_in(query))
        MORTAR_TRY(check_not_internal(auth_.metadata, *topic_id));
    // The handler of LIST leaves out what the token may not see.
    if (permissions() == nullptr || std::holds_alternative<wire::List>(query)) return {};
    if (const auto* describe = std::get_if<wire::Describe>(&query))
        return check_describe(*describe);
    if (const auto* seek = std::get_if<wire::Seek>(&query)) {
        const std::string& topic = MORTAR_TRY(find_topic(seek->topic_id))->name;
        return require(permissions()->may_use_group(seek->group, topic), "move group", seek->group);
    }
    if (const auto* locate = std::get_if<wire::Locate>(&query)) {
        const Topic& topic = *MORTAR_TRY(find_topic(locate->topic_id));
        return require(
            permissions()->may_consume(topic.name) || permissions()->may_administer(topic.name),
            "consume", topic);
    }
    const Topic& topic = *MORTAR_TRY(find_topic(std::get<wire::Read>(query).topic_id));
    return require(permissions()->may_consume(topic.name), "consume", topic);
}

Result<void> Access::check_describe(const wire::Describe& request) {
    if (request.subject == wire::Subject::TOPIC)
        return require(permissions()->may_see(request.name), "see topic", request.name);
    const ConsumerGroup* group = catalog().find_group(request.name);
    if (group == nullptr)
        return make_error(ErrorCode::UNKNOWN_GROUP, "there is no group of that name");
    const std::string& topic = catalog().find_topic(group->topic_id)->name;
    return require(permissions()->may_see_group(group->name, topic), "use group", group->name);
}

Result<void> Access::require(bool is_allowed, std::string_view action, const Topic& topic) {
    if (is_allowed) return {};
    return deny(action, topic.name,
                permissions()->may_see(topic.name)
                    ? topic.name
                    : "the topic with id " + std::to_string(topic.topic_id.value));
}

void Access::audit_replay(TopicId topic_id) {
    if (replayed_.contains(topic_id) || auth_.metadata == nullptr) return;
    const Topic* topic = catalog().find_topic(topic_id);
    if (topic == nullptr) return;
    replayed_.insert(topic_id);
    audit_start("replay dead letters", topic->name);
}

void Access::audit_start(const DeclareRequest& request) const {
    if (const std::optional<TopicAction> change = topic_action(request))
        return audit_start(*change, request.name);
    const std::string_view action = destructive_action(request);
    if (!action.empty()) audit_start(action, audited_name(request));
}

void Access::audit(const DeclareRequest& request, const Error* refusal) const {
    if (const std::optional<TopicAction> change = topic_action(request))
        return audit(*change, request.name, refusal);
    const std::string_view action = destructive_action(request);
    if (!action.empty()) audit(action, audited_name(request), refusal);
}

}  // namespace mortar
