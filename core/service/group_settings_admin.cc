#include "core/service/group_settings_admin.h"

#include "core/base/json.h"
#include "core/deliver/dead_letter_route.h"
#include "core/deliver/group_store.h"
#include "core/service/group_setting_definitions.h"
#include "core/service/group_setting_rights.h"

namespace mortar {
namespace {

constexpr const char* CONFIGURE_NATIVE_GROUP = "configure group";

const ConsumerGroup* find_native_group(const Catalog& catalog, std::string_view name) {
    const ConsumerGroup* group = catalog.find_group(name);
    return group == nullptr || group->is_share_queue() ? nullptr : group;
}

Error no_native_group() {
    return make_error(ErrorCode::UNKNOWN_GROUP, "there is no group of that name");
}

Result<MutationBody> plan_group_creation(const Topic& topic, const GroupConfiguration& change,
                                         const GroupDefaults& defaults) {
    MORTAR_TRY(check_group_name(change.name));
    MORTAR_TRY(check_new_name(change.name));
    return MutationBody(GroupCreated{
        change.name, topic.topic_id, std::vector<Sequence>(topic.partition_count),
        MORTAR_TRY(change_group_settings(GroupKind::NATIVE, {}, change.settings, defaults))});
}

Result<MutationBody> plan_group_change(const ConsumerGroup& group, const SettingChanges& changes,
                                       const GroupDefaults& defaults) {
    GroupSettings next =
        MORTAR_TRY(change_group_settings(GroupKind::NATIVE, group.settings, changes, defaults));
    const auto lease_ms = [&defaults](const GroupSettings& settings) {
        return number_setting(settings, SETTING_GROUP_LEASE_MS).value_or(defaults.lease_ms);
    };
    if (!group.members.empty() && lease_ms(next) < lease_ms(group.settings))
        return make_error(ErrorCode::GROUP_EXISTS_MISMATCH,
                          "the group has members, which would renew their leases too late: stop "
                          "them before you shorten lease.ms");
    return MutationBody(GroupConfigured{GroupKind::NATIVE, group.name, std::move(next)});
}

// Whoever names the route's topic becomes its author, also if nothing else changes.
void record_route_author(const GroupSettings& current, const GroupConfiguration& change,
                         GroupSettings& next) {
    const DeadLetterRoute route = dead_letter_route(next);
    const bool is_named = route != dead_letter_route(current) ||
                          std::ranges::count(change.settings.list, SETTING_SHARE_LETTER_TOPIC,
                                             &SettingChange::name) > 0;
    if (route.topic.empty()) {
        next.erase(SETTING_ROUTE_AUTHOR);
    } else if (is_named) {
        next[SETTING_ROUTE_AUTHOR] = change.author;
    }
}

}  // namespace

Result<void> GroupSettingsAdmin::apply(Fiber& fiber, const GroupConfiguration& change) {
    const auto make = [&](const Catalog& catalog) -> Result<MutationBody> {
        const GroupSettings current = catalog.settings_of(GroupKind::KAFKA, change.name);
        GroupSettings next = MORTAR_TRY(
            change_group_settings(GroupKind::KAFKA, current, change.settings, defaults_));
        const DeadLetterRoute route = dead_letter_route(next);
        if (!route.topic.empty() && route != dead_letter_route(current) &&
            route != change.checked_route)
            return make_error(ErrorCode::MUTATION_FENCED,
                              "the group's dead-letter settings were changed meanwhile: retry");
        if (catalog.has_format_6()) record_route_author(current, change, next);
        return MutationBody(GroupConfigured{GroupKind::KAFKA, change.name, std::move(next)});
    };
    MORTAR_TRY(metadata_.propose(fiber, make));
    return {};
}

Result<void> GroupSettingsAdmin::configure(Fiber& fiber, Caller& caller, GroupConfiguration change,
                                           TopicId topic_id) {
    const bool is_kafka = change.kind == GroupKind::KAFKA;
    const char* action = is_kafka ? "configure Kafka group" : CONFIGURE_NATIVE_GROUP;
    if (is_kafka) {
        MORTAR_TRY(check_group_change(caller, metadata_.catalog(), defaults_, change));
        caller.audit_start(action, change.name);
    }
    Result<void> done =
        is_kafka ? apply(fiber, change) : configure_native(fiber, caller, change, topic_id);
    caller.audit(action, change.name, done.ok() ? nullptr : &done.error());
    return done;
}

Result<void> GroupSettingsAdmin::configure_native(Fiber& fiber, Caller& caller,
                                                  const GroupConfiguration& change,
                                                  TopicId topic_id) {
    const auto make = [&](const Catalog& catalog) -> Result<MutationBody> {
        const ConsumerGroup* group = find_native_group(catalog, change.name);
        if (group == nullptr && topic_id == TopicId()) return no_native_group();
        const Topic* topic = catalog.find_topic(group == nullptr ? topic_id : group->topic_id);
        if (topic == nullptr || topic->is_internal()) return make_error(ErrorCode::UNKNOWN_TOPIC);
        const Permissions* rights = caller.permissions();
        MORTAR_TRY(caller.require(rights == nullptr || (rights->covers_group(change.name) &&
                                                        rights->may_administer(topic->name)),
                                  CONFIGURE_NATIVE_GROUP, change.name));
        caller.audit_start(CONFIGURE_NATIVE_GROUP, change.name);
        if (group == nullptr) return plan_group_creation(*topic, change, defaults_);
        if (topic_id != TopicId() && topic_id != group->topic_id)
            return make_error(ErrorCode::GROUP_EXISTS_MISMATCH,
                              "the group belongs to another topic");
        return plan_group_change(*group, change.settings, defaults_);
    };
    MORTAR_TRY(metadata_.propose(fiber, make));
    // So that it is reported before its first member joins. A group that is unavailable says so there.
    const ConsumerGroup* group = find_native_group(metadata_.catalog(), change.name);
    if (group != nullptr && store_.is_loaded()) (void)store_.open_group(*group);
    return {};
}

Result<std::string> GroupSettingsAdmin::describe(Caller& caller, GroupKind kind,
                                                 const std::string& name) const {
    const Catalog& catalog = metadata_.catalog();
    const Permissions* viewer = caller.permissions();
    if (kind == GroupKind::KAFKA) {
        MORTAR_TRY(
            caller.require(may_see_group_settings(viewer, catalog, name), "use group", name));
    } else {
        const ConsumerGroup* group = find_native_group(catalog, name);
        if (group == nullptr) return no_native_group();
        const std::string& topic = catalog.find_topic(group->topic_id)->name;
        MORTAR_TRY(caller.require(viewer == nullptr || viewer->may_see_group(name, topic),
                                  "use group", name));
    }
    std::string json;
    JsonWriter writer(json);
    writer.begin_object().key("settings").begin_array();
    for (const EffectiveSetting& setting :
         effective_settings(kind, catalog.settings_of(kind, name), defaults_)) {
        writer.begin_object().key("name").string(setting.definition.name);
        writer.key("value").string(setting.value);
        writer.key("source").string(setting.is_own ? "group" : "default");
        writer.key("effect").string(setting.effect).end_object();
    }
    writer.end_array().end_object();
    return json;
}

}  // namespace mortar
