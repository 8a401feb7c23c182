#include "core/kafka/protocol/operations.h"

namespace mortar::kafka {
namespace {

std::int32_t operation_bits(const Permissions* permissions, ResourceKind kind,
                            std::string_view name, std::initializer_list<Right> rights) {
    std::int32_t bits = 0;
    for (const Right right : rights) {
        if (permissions == nullptr || permissions->allows(right, kind, name))
            bits |= 1 << static_cast<int>(right);
    }
    return bits;
}

}  // namespace

std::int32_t cluster_operations(const Permissions* permissions) {
    if (permissions != nullptr && permissions->user != nullptr &&
        !permissions->allows(Right::SEE, ResourceKind::CLUSTER))
        return 0;
    return operation_bits(
        permissions, ResourceKind::CLUSTER, {},
        {Right::CREATE, Right::ALTER, Right::SEE, Right::ACT_AS_NODE, Right::SEE_SETTINGS,
         Right::ALTER_SETTINGS, Right::PUBLISH_IDEMPOTENTLY});
}

std::int32_t topic_operations(const Permissions* permissions, std::string_view native_name) {
    return operation_bits(permissions, ResourceKind::TOPIC, native_name,
                          {Right::CONSUME, Right::PUBLISH, Right::CREATE, Right::DELETE,
                           Right::ALTER, Right::SEE, Right::SEE_SETTINGS, Right::ALTER_SETTINGS});
}

std::int32_t group_operations(const Permissions* permissions, std::string_view group, bool may_use,
                              bool may_delete) {
    const auto bits = [&](std::initializer_list<Right> rights) {
        return operation_bits(permissions, ResourceKind::GROUP, group, rights);
    };
    return bits({Right::SEE, Right::SEE_SETTINGS}) | (may_use ? bits({Right::CONSUME}) : 0) |
           (may_delete ? bits({Right::DELETE, Right::ALTER_SETTINGS}) : 0);
}

}  // namespace mortar::kafka
