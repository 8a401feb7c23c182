// The messages that manage ACLs and SCRAM credentials.
#pragma once

#include "core/kafka/protocol/messages/common.h"

namespace mortar::kafka {

// A resource type or an operation in a filter. The other values are those of ResourceKind and Right.
inline constexpr std::int8_t ACL_ANY = 1;
enum class AclPatternType : std::int8_t { UNKNOWN, ANY, MATCH, LITERAL, PREFIXED };
enum class AclPermission : std::int8_t { UNKNOWN, ANY, DENY, ALLOW };

struct AclResource {
    std::int8_t type = 0;
    std::string name;
    AclPatternType pattern = AclPatternType::LITERAL;

    void fields(auto& f, const char* pattern_field = "PatternType") {
        f("ResourceType", type);
        f("ResourceName", name);
        f(pattern_field, pattern);
    }
};

struct AclEntry {
    std::string principal;
    std::string host;
    std::int8_t operation = 0;
    AclPermission permission = AclPermission::UNKNOWN;

    void fields(auto& f) {
        f("Principal", principal);
        f("Host", host);
        f("Operation", operation);
        f("PermissionType", permission);
    }
};

struct AclBinding {
    AclResource resource;
    AclEntry entry;
};

// Null matches everything.
struct AclFilter {
    std::int8_t type = 0;
    NullableString name;
    AclPatternType pattern = AclPatternType::LITERAL;
    NullableString principal;
    NullableString host;
    std::int8_t operation = 0;
    AclPermission permission = AclPermission::UNKNOWN;

    void fields(auto& f) {
        f("ResourceTypeFilter", type);
        f("ResourceNameFilter", name);
        f("PatternTypeFilter", pattern);
        f("PrincipalFilter", principal);
        f("HostFilter", host);
        f("Operation", operation);
        f("PermissionType", permission);
    }
};

using DescribeAclsRequest = AclFilter;

struct DescribeAclsResponse {
    struct Listed {
        AclResource resource;
        std::vector<AclEntry> entries = {};
    };
    Status status;
    std::vector<Listed> resources = {};

    void fields(auto& f) {
        f.throttle_time();
        f.status(status);
        f.array("Resources", resources, [&](auto& listed) {
            listed.resource.fields(f);
            f.array("Acls", listed.entries, [&](auto& entry) { entry.fields(f); });
        });
    }
};

struct CreateAclsRequest {
    std::vector<AclBinding> bindings;

    void fields(auto& f) {
        f.array("Creations", bindings, [&](auto& binding) {
            binding.resource.fields(f, "ResourcePatternType");
            binding.entry.fields(f);
        });
    }
};

struct CreateAclsResponse {
    std::vector<Status> results;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Results", results, [&](auto& result) { f.status(result); });
    }
};

struct DeleteAclsRequest {
    std::vector<AclFilter> filters;

    void fields(auto& f) {
        f.array("Filters", filters, [&](auto& filter) { filter.fields(f); });
    }
};

struct DeleteAclsResponse {
    struct Match {
        AclBinding binding;
        Status status = {};
    };
    struct Filtered {
        Status status;
        std::vector<Match> matches = {};
    };
    std::vector<Filtered> results;

    void fields(auto& f) {
        f.throttle_time();
        f.array("FilterResults", results, [&](auto& result) {
            f.status(result.status);
            f.array("MatchingAcls", result.matches, [&](auto& match) {
                f.status(match.status);
                match.binding.resource.fields(f);
                match.binding.entry.fields(f);
            });
        });
    }
};

struct DescribeUserScramCredentialsRequest {
    std::optional<std::vector<std::string_view>> users;  // nothing or empty: all

    void fields(auto& f) {
        f.array("Users", users, [&](auto& user) { f("Name", user); });
    }
};

struct DescribeUserScramCredentialsResponse {
    struct Credential {
        std::int8_t mechanism = 0;  // a HashFunction
        std::int32_t iterations = 0;
    };
    struct User {
        std::string name;
        Status status = {};
        std::vector<Credential> credentials = {};
    };
    Status status;
    std::vector<User> users = {};

    void fields(auto& f) {
        f.throttle_time();
        f.status(status);
        f.array("Results", users, [&](auto& user) {
            f("User", user.name);
            f.status(user.status);
            f.array("CredentialInfos", user.credentials, [&](auto& credential) {
                f("Mechanism", credential.mechanism);
                f("Iterations", credential.iterations);
            });
        });
    }
};

struct AlterUserScramCredentialsRequest {
    struct Change {
        std::string_view user;
        std::int8_t mechanism = 0;
        std::int32_t iterations = 0;
        ByteSpan salt;
        ByteSpan salted_password;
    };
    std::vector<Change> deletions;
    std::vector<Change> upsertions;

    void fields(auto& f) {
        f.array("Deletions", deletions, [&](auto& change) {
            f("Name", change.user);
            f("Mechanism", change.mechanism);
        });
        f.array("Upsertions", upsertions, [&](auto& change) {
            f("Name", change.user);
            f("Mechanism", change.mechanism);
            f("Iterations", change.iterations);
            f("Salt", change.salt);
            f("SaltedPassword", change.salted_password);
        });
    }
};

struct AlterUserScramCredentialsResponse {
    struct User {
        std::string name;
        Status status;
    };
    std::vector<User> users;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Results", users, [&](auto& user) {
            f("User", user.name);
            f.status(user.status);
        });
    }
};

}  // namespace mortar::kafka
