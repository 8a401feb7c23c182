#include "core/kafka/server/controller/group_configs.h"

#include "core/kafka/server/controller/settings.h"
#include "core/service/group_setting_definitions.h"
#include "core/service/group_setting_rights.h"

namespace mortar::kafka {
namespace {

Status group_change_status(const Error& error) {
    if (error.code == ErrorCode::NOT_AUTHORIZED)
        return {Code::GROUP_AUTHORIZATION_FAILED, error.detail};
    if (error.code == ErrorCode::INVALID_TOPIC) return {Code::INVALID_REQUEST, error.detail};
    return controller_status(error);
}

}  // namespace

Status describe_group_settings(const Call& call, const DescribeConfigsRequest& request,
                               std::string_view group, std::vector<DescribedConfig>& settings) {
    const Catalog& catalog = call.node.catalog();
    const Result<void> allowed = call.access.require(
        may_see_group_settings(call.access.permissions(), catalog, group), "use group", group);
    if (!allowed.ok()) return group_change_status(allowed.error());
    if (group.empty()) return {Code::INVALID_REQUEST, "the group's name is empty"};
    for (const EffectiveSetting& each :
         effective_settings(GroupKind::KAFKA, catalog.settings_of(GroupKind::KAFKA, group),
                            group_defaults_of(call.node.config))) {
        DescribedConfig setting{std::string(each.definition.name), each.value, false,
                                each.is_own ? ConfigSource::GROUP : ConfigSource::DEFAULT,
                                config_type_of(each.definition)};
        if (request.wants_synonyms && each.is_own)
            setting.synonyms.push_back({setting.name, each.value, ConfigSource::GROUP});
        if (request.wants_documentation)
            setting.documentation = each.effect.empty() ? "No effect in MortarMQ." : each.effect;
        settings.push_back(std::move(setting));
    }
    return {};
}

Status alter_group_settings(Call& call, const AlterConfigsRequest& request,
                            const AlterConfigsRequest::Resource& resource) {
    GroupConfiguration change{
        GroupKind::KAFKA, std::string(resource.name), {{}, !request.is_incremental}};
    for (const ConfigChange& each : resource.changes) {
        if (!each.value && each.operation != ConfigChange::Operation::DELETE)
            return {Code::INVALID_REQUEST, std::string(each.name) + " has no value"};
    }
    if (Status parsed = parse_settings(resource.changes, change.settings); !parsed.ok())
        return parsed;
    const Result<void> checked = check_group_change(call.access, call.node.catalog(),
                                                    group_defaults_of(call.node.config), change);
    if (!checked.ok()) return group_change_status(checked.error());
    if (request.validate_only) return {};
    call.access.audit_start("configure Kafka group", change.name);
    const Result<CallOutcome> changed =
        call.node.controller.change(call.fiber, call.requester, change);
    call.access.audit("configure Kafka group", change.name,
                      changed.ok() ? nullptr : &changed.error());
    return changed.ok() ? Status() : group_change_status(changed.error());
}

}  // namespace mortar::kafka
