// AclModel: the ACLs that a cluster has acknowledged, and what Kafka's standard authorizer makes of them.
#pragma once

#include <set>
#include <tuple>

#include "sim/base/kafka_codec.h"

namespace mortar::sim::kafka_wire {

namespace acl {
inline constexpr std::int8_t ANY = 1;
inline constexpr std::int8_t TOPIC = 2, GROUP = 3, CLUSTER = 4, TRANSACTIONAL_ID = 5;
inline constexpr std::int8_t DELEGATION_TOKEN = 6;
using AclPatternType::MATCH, AclPatternType::LITERAL, AclPatternType::PREFIXED;
using AclPermission::DENY, AclPermission::ALLOW;
inline constexpr std::int8_t ALL = 2, READ = 3, WRITE = 4, CREATE = 5, DELETE = 6, ALTER = 7,
                             DESCRIBE = 8, CLUSTER_ACTION = 9, DESCRIBE_CONFIGS = 10,
                             ALTER_CONFIGS = 11, IDEMPOTENT_WRITE = 12, CREATE_TOKENS = 13;
inline constexpr const char* CLUSTER_NAME = "kafka-cluster";
}  // namespace acl

inline AclFilter every_acl() {
    return {acl::ANY, {}, AclPatternType::ANY, {}, {}, acl::ANY, AclPermission::ANY};
}

inline auto key_of(const AclResource& resource) {
    return std::tie(resource.type, resource.name, resource.pattern);
}
inline auto key_of(const AclEntry& entry) {
    return std::tie(entry.principal, entry.operation, entry.permission, entry.host);
}
inline auto key_of(const AclBinding& binding) {
    return std::tuple_cat(key_of(binding.resource), key_of(binding.entry));
}
template <class Acl>
concept AclPart =
    std::same_as<Acl, AclResource> || std::same_as<Acl, AclEntry> || std::same_as<Acl, AclBinding>;
template <AclPart Acl>
bool operator==(const Acl& one, const Acl& other) {
    return key_of(one) == key_of(other);
}
template <AclPart Acl>
auto operator<=>(const Acl& one, const Acl& other) {
    return key_of(one) <=> key_of(other);
}

inline constexpr const char* USER_HOST = "192.0.2.10";

struct AclModel {
    bool allows(const std::string& user, std::int8_t operation, std::int8_t type,
                const std::string& name, const std::string& host = USER_HOST) const;
    bool allows_some_topic(const std::string& user, std::int8_t operation,
                           const std::string& host = USER_HOST) const;
    // Whether an ACL lets some user work under this group name or transactional id, and not under all.
    bool reserves(std::int8_t type, const std::string& name) const;
    // Kafka's "authorized operations".
    std::int32_t operations(const std::string& user, std::int8_t type,
                            const std::string& name) const;
    std::vector<AclBinding> select(const AclFilter& filter) const;

    std::set<AclBinding> bindings;
};

const std::vector<std::int8_t>& operations_on(std::int8_t type);

}  // namespace mortar::sim::kafka_wire
