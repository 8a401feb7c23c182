#include "sim/base/required_uses.h"

#include <fmt/format.h>

#include "core/service/group_setting_definitions.h"

namespace mortar::sim {
namespace {

// These two are empty for a number that is no action. The compiler reports an action that they lack.
std::string_view action_name(wire::ManageAction action) {
    using enum wire::ManageAction;
    switch (action) {
        case DESCRIBE:
            return "DESCRIBE";
        case ALTER:
            return "ALTER";
        case PURGE:
            return "PURGE";
        case RAISE_FORMAT:
            return "RAISE_FORMAT";
        case ADD_PARTITIONS:
            return "ADD_PARTITIONS";
        case ASSESS_LOSS:
            return "ASSESS_LOSS";
        case GIVE_UP:
            return "GIVE_UP";
        case CONFIGURE:
            return "CONFIGURE";
        case TRANSFER_LEADERSHIP:
            return "TRANSFER_LEADERSHIP";
        case DESCRIBE_MEMBERS:
            return "DESCRIBE_MEMBERS";
        case CHANGE_MEMBERS:
            return "CHANGE_MEMBERS";
        case ADOPT_OBJECTS:
            return "ADOPT_OBJECTS";
        case PREVIEW_PURGE:
            return "PREVIEW_PURGE";
        case PREVIEW_ALTER:
            return "PREVIEW_ALTER";
        case ASSESS_ADOPTION:
            return "ASSESS_ADOPTION";
        case RECONFIGURE:
            return "RECONFIGURE";
    }
    return {};
}

std::string_view action_name(wire::GroupAction action) {
    using enum wire::GroupAction;
    switch (action) {
        case LIST:
            return "LIST";
        case LIST_AFTER:
            return "LIST_AFTER";
        case DESCRIBE:
            return "DESCRIBE";
        case SEEK:
            return "SEEK";
        case DELETE:
            return "DELETE";
        case SETTINGS:
            return "SETTINGS";
        case CONFIGURE:
            return "CONFIGURE";
        case PREVIEW_SEEK:
            return "PREVIEW_SEEK";
    }
    return {};
}

template <class Action>
std::vector<Action> named_actions() {
    std::vector<Action> actions;
    for (unsigned number = 0; number <= UINT8_MAX; ++number) {
        if (!action_name(static_cast<Action>(number)).empty())
            actions.push_back(static_cast<Action>(number));
    }
    return actions;
}

}  // namespace

std::vector<const SettingDefinition*> group_setting_definitions(GroupKind kind) {
    // A Kafka group shows this setting only if it has it.
    const GroupSettings own{{SETTING_GROUP_PROCESSING_MAX_MS, "1000"}};
    std::vector<const SettingDefinition*> definitions;
    for (const EffectiveSetting& setting : effective_settings(kind, own, {}))
        definitions.push_back(&setting.definition);
    return definitions;
}

std::vector<wire::ManageAction> all_manage_actions() {
    return named_actions<wire::ManageAction>();
}

std::vector<wire::GroupAction> all_group_actions() {
    return named_actions<wire::GroupAction>();
}

std::string name_of_use(GroupKind kind, std::string_view setting) {
    return fmt::format("the setting {} of {} groups", setting,
                       kind == GroupKind::NATIVE ? "native" : "Kafka");
}

std::string name_of_use(wire::ManageAction action) {
    return fmt::format("the command MANAGE {}", action_name(action));
}

std::string name_of_use(wire::GroupAction action) {
    return fmt::format("the command GROUP {}", action_name(action));
}

std::vector<std::string> required_uses() {
    std::vector<std::string> uses;
    for (const GroupKind kind : {GroupKind::NATIVE, GroupKind::KAFKA}) {
        for (const SettingDefinition* setting : group_setting_definitions(kind))
            uses.push_back(name_of_use(kind, setting->name));
    }
    for (const wire::ManageAction action : all_manage_actions())
        uses.push_back(name_of_use(action));
    for (const wire::GroupAction action : all_group_actions())
        uses.push_back(name_of_use(action));
    return uses;
}

}  // namespace mortar::sim
