#include "core/session/access.h"

#include <utility>

namespace mortar {
namespace {

// A client that retries in a loop must not fill the log.
constexpr Duration DENIAL_LOG_INTERVAL = seconds(1);

// Empty for a request that changes nothing, or only creates.
std::string_view destructive_action(const DeclareRequest& request) {
    if (request.manage) {
        switch (request.manage->action) {
            case wire::ManageAction::ALTER:
                return "alter topic";
            case wire::ManageAction::PURGE:
                return "purge topic";
            case wire::ManageAction::ADD_PARTITIONS:
                return "add partitions to topic";
            case wire::ManageAction::GIVE_UP:
                return "give up lost messages of topic";
            case wire::ManageAction::RAISE_FORMAT:
                return "raise the storage format";
            default:
                return {};
        }
    }
    if ((request.flags & wire::DECLARE_FLAG_DELETE) == 0) return {};
    return (request.flags & wire::DECLARE_FLAG_GROUP) != 0 ? "delete group" : "delete topic";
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
    return require(permissions()->covers_group(group), "use group", group);
}

Result<void> Access::check(DeclareRequest& request) {
    if (permissions() == nullptr) return {};
    if (request.manage && request.manage->action == wire::ManageAction::RAISE_FORMAT)
        return check_administrator(destructive_action(request));
    if (request.manage && wire::is_about_loss(request.manage->action))
        return check_administrator("give up lost messages");
    const bool is_of_group = !request.manage && (request.flags & wire::DECLARE_FLAG_GROUP) != 0;
    return is_of_group ? check_group(request) : check_topic(request);
}

Result<void> Access::check_topic(DeclareRequest& request) {
    const std::string& name = request.name;
    if (permissions()->may_administer(name)) return {};
    if (const std::string_view action = destructive_action(request); !action.empty())
        return require(false, action, name);
    // Applications declare their topics at every start, which only looks up those that exist.
    request.may_create = false;
    if (catalog().find_topic(name) != nullptr)
        return require(permissions()->may_see(name), "use topic", name);
    if (request.manage || (request.flags & wire::DECLARE_FLAG_LOOKUP) != 0)
        return make_error(ErrorCode::UNKNOWN_TOPIC);
    return require(false, "create topic", name);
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

Result<void> Access::check_administrator(std::string_view action) {
    const Result<void> allowed =
        require(permissions() == nullptr || permissions()->is_administrator(), action);
    if (allowed.ok()) return {};
    return make_error(ErrorCode::NOT_AUTHORIZED,
                      allowed.error().detail + ": it must administer all topics and groups");
}

Result<void> Access::require(bool is_allowed, std::string_view action, std::string_view name) {
    if (is_allowed) return {};
    // A name that no topic or group can have is not echoed.
    const std::string shown(check_group_name(name).ok() ? name : std::string_view());
    return deny(action, shown, shown);
}

Result<void> Access::require(bool is_allowed, std::string_view action, const Topic& topic) {
    if (is_allowed) return {};
    return deny(action, topic.name,
                permissions()->may_see(topic.name)
                    ? topic.name
                    : "the topic with id " + std::to_string(topic.topic_id.value));
}

Error Access::deny(std::string_view action, const std::string& logged, const std::string& shown) {
    MORTAR_SOMETIMES(true, "access: a request is denied");
    const MonoTime now = env_.clock.now();
    if (now < quiet_until_) {
        ++unlogged_count_;
    } else {
        quiet_until_ = now + DENIAL_LOG_INTERVAL;
        env_.log.warn("request_denied",
                      {{"token", principal_.name},
                       {"peer", peer_},
                       {"action", std::string(action)},
                       {"name", logged},
                       {"not_logged", std::to_string(std::exchange(unlogged_count_, 0))}});
    }
    return make_error(ErrorCode::NOT_AUTHORIZED, "token " + principal_.name + " may not " +
                                                     std::string(action) +
                                                     (shown.empty() ? "" : " ") + shown);
}

void Access::audit(std::string_view action, std::string_view name, const Error* refusal) const {
    const bool is_unknown =
        refusal != nullptr && error_info(refusal->code).outcome == ErrorOutcome::UNKNOWN;
    if (refusal == nullptr || is_unknown) log_audit(action, name, is_unknown ? "unknown" : "done");
}

void Access::audit_replay(TopicId topic_id) {
    if (topic_id == last_replayed_ || auth_.metadata == nullptr) return;
    const Topic* topic = catalog().find_topic(topic_id);
    if (topic == nullptr) return;
    last_replayed_ = topic_id;
    log_audit("replay dead letters", topic->name, "started");
}

void Access::log_audit(std::string_view action, std::string_view name, const char* outcome) const {
    env_.log.info("audit", {{"token", principal_.name},
                            {"peer", peer_},
                            {"action", std::string(action)},
                            {"name", std::string(name.substr(0, GROUP_NAME_BYTES_MAX))},
                            {"outcome", outcome},
                            {"client", client_name_}});
}

void Access::audit(const DeclareRequest& request, const Error* refusal) const {
    const std::string_view action = destructive_action(request);
    if (!action.empty()) audit(action, request.name, refusal);
}

}  // namespace mortar
