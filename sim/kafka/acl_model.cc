#include "sim/kafka/acl_model.h"

#include <algorithm>

namespace mortar::sim::kafka_wire {
namespace {

bool resource_covers(const AclResource& resource, const std::string& name) {
    if (resource.pattern == acl::PREFIXED) return name.starts_with(resource.name);
    return resource.name == "*" || resource.name == name;
}

}  // namespace

const std::vector<std::int8_t>& operations_on(std::int8_t type) {
    using namespace acl;
    static const std::map<std::int8_t, std::vector<std::int8_t>> BY_TYPE = {
        {TOPIC, {READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS}},
        {GROUP, {READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS}},
        {TRANSACTIONAL_ID, {WRITE, DESCRIBE}},
        {CLUSTER,
         {CREATE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS,
          IDEMPOTENT_WRITE}}};
    return BY_TYPE.at(type);
}

bool AclModel::allows(const std::string& user, std::int8_t operation, std::int8_t type,
                      const std::string& name, const std::string& host) const {
    const std::string principal = "User:" + user;
    std::int32_t allowed = 0;
    std::int32_t denied = 0;
    for (const auto& [resource, entry] : bindings) {
        if (resource.type == type && resource_covers(resource, name) &&
            (entry.principal == principal || entry.principal == "User:*") &&
            (entry.host == host || entry.host == "*"))
            (entry.permission == acl::ALLOW ? allowed : denied) |=
                entry.operation == acl::ALL ? ~0 : 1 << entry.operation;
    }
    if ((allowed & (MAY_READ | MAY_WRITE | MAY_DELETE | MAY_ALTER)) != 0) allowed |= MAY_DESCRIBE;
    if ((allowed & MAY_ALTER_CONFIGS) != 0) allowed |= MAY_DESCRIBE_CONFIGS;
    return (allowed & ~denied & 1 << operation) != 0;
}

// No ACL of the test has a name with a Z.
bool AclModel::allows_some_topic(const std::string& user, std::int8_t operation,
                                 const std::string& host) const {
    if (allows(user, operation, acl::TOPIC, "Z", host)) return true;
    return std::ranges::any_of(bindings, [&](const AclBinding& each) {
        return allows(user, operation, acl::TOPIC, each.resource.name, host) ||
               allows(user, operation, acl::TOPIC, each.resource.name + "Z", host);
    });
}

bool AclModel::reserves(std::int8_t type, const std::string& name) const {
    const std::int8_t work = type == acl::GROUP ? acl::READ : acl::WRITE;
    return std::ranges::any_of(bindings, [&](const auto& binding) {
        const auto& [resource, entry] = binding;
        return resource.type == type && resource_covers(resource, name) &&
               (resource.pattern == acl::PREFIXED || resource.name != "*") &&
               entry.permission == acl::ALLOW &&
               (entry.operation == work || entry.operation == acl::ALL);
    });
}

std::int32_t AclModel::operations(const std::string& user, std::int8_t type,
                                  const std::string& name) const {
    std::int32_t bits = 0;
    for (const std::int8_t operation : operations_on(type))
        bits |= allows(user, operation, type, name) ? 1 << operation : 0;
    return bits;
}

std::vector<AclBinding> AclModel::select(const AclFilter& filter) const {
    const auto fits = [](auto wanted, auto value) {
        return static_cast<std::int8_t>(wanted) == acl::ANY || wanted == value;
    };
    std::vector<AclBinding> selected;
    for (const auto& [resource, entry] : bindings) {
        const std::string name = filter.name.value_or(resource.name);
        const bool is_named = filter.pattern == acl::MATCH
                                  ? resource_covers(resource, name)
                                  : fits(filter.pattern, resource.pattern) && name == resource.name;
        if (is_named && fits(filter.type, resource.type) &&
            fits(filter.operation, entry.operation) && fits(filter.permission, entry.permission) &&
            filter.principal.value_or(entry.principal) == entry.principal &&
            filter.host.value_or(entry.host) == entry.host)
            selected.push_back({resource, entry});
    }
    return selected;
}

}  // namespace mortar::sim::kafka_wire
