#include "core/kafka/operations.h"

namespace mortar::kafka {
namespace {

constexpr std::int32_t MAY_READ = 1 << 3;
constexpr std::int32_t MAY_WRITE = 1 << 4;
constexpr std::int32_t MAY_CREATE = 1 << 5;
constexpr std::int32_t MAY_DELETE = 1 << 6;
constexpr std::int32_t MAY_ALTER = 1 << 7;
constexpr std::int32_t MAY_DESCRIBE = 1 << 8;
constexpr std::int32_t MAY_ACT_ON_CLUSTER = 1 << 9;
constexpr std::int32_t MAY_DESCRIBE_CONFIGS = 1 << 10;
constexpr std::int32_t MAY_ALTER_CONFIGS = 1 << 11;
constexpr std::int32_t MAY_WRITE_IDEMPOTENTLY = 1 << 12;

}  // namespace

std::int32_t cluster_operations(const Permissions* permissions) {
    const bool may_all = permissions == nullptr;
    std::int32_t operations = MAY_DESCRIBE_CONFIGS;
    if (may_all || !permissions->publish.empty()) operations |= MAY_WRITE_IDEMPOTENTLY;
    if (may_all || permissions->may_monitor()) operations |= MAY_DESCRIBE;
    if (may_all || permissions->is_administrator())
        operations |= MAY_CREATE | MAY_ALTER | MAY_ACT_ON_CLUSTER | MAY_ALTER_CONFIGS;
    return operations;
}

std::int32_t topic_operations(const Permissions* permissions, std::string_view native_name) {
    const bool may_all = permissions == nullptr;
    std::int32_t operations = 0;
    if (may_all || permissions->may_see(native_name))
        operations |= MAY_DESCRIBE | MAY_DESCRIBE_CONFIGS;
    if (may_all || permissions->may_consume(native_name)) operations |= MAY_READ;
    if (may_all || permissions->may_publish(native_name)) operations |= MAY_WRITE;
    if (may_all || permissions->may_administer(native_name))
        operations |= MAY_CREATE | MAY_DELETE | MAY_ALTER | MAY_ALTER_CONFIGS;
    return operations;
}

std::int32_t group_operations(bool may_use, bool may_delete) {
    return MAY_DESCRIBE | MAY_DESCRIBE_CONFIGS | (may_use ? MAY_READ : 0) |
           (may_delete ? MAY_DELETE | MAY_ALTER_CONFIGS : 0);
}

}  // namespace mortar::kafka
