// The group settings and operator commands that a default sweep must use while the random faults last. They come from the
// broker's definitions, so a new one fails the sweep until a workload uses it. A report counts each use like a rare event.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/group_kind.h"
#include "core/service/setting_definitions.h"
#include "core/wire/messages.h"
#include "core/wire/queries.h"

namespace mortar::sim {

std::vector<const SettingDefinition*> group_setting_definitions(GroupKind kind);
std::vector<wire::ManageAction> all_manage_actions();
std::vector<wire::GroupAction> all_group_actions();

std::string name_of_use(GroupKind kind, std::string_view setting);
std::string name_of_use(wire::ManageAction action);
std::string name_of_use(wire::GroupAction action);
std::vector<std::string> required_uses();

}  // namespace mortar::sim
