// The Kafka requests that manage ACLs and SCRAM credentials, with their responses.
#pragma once

#include "sim/base/kafka_api.h"

namespace mortar::sim::kafka_wire {

inline constexpr std::int16_t RESOURCE_NOT_FOUND = 91;
inline constexpr std::int16_t DUPLICATE_RESOURCE = 92;
inline constexpr std::int16_t UNACCEPTABLE_CREDENTIAL = 93;

namespace acl {
inline constexpr std::int8_t ANY = 1;
inline constexpr std::int8_t TOPIC = 2, GROUP = 3, CLUSTER = 4, TRANSACTIONAL_ID = 5;
inline constexpr std::int8_t DELEGATION_TOKEN = 6;
inline constexpr std::int8_t MATCH = 2, LITERAL = 3, PREFIXED = 4;
inline constexpr std::int8_t DENY = 2, ALLOW = 3;
inline constexpr std::int8_t ALL = 2, READ = 3, WRITE = 4, CREATE = 5, DELETE = 6, ALTER = 7,
                             DESCRIBE = 8, CLUSTER_ACTION = 9, DESCRIBE_CONFIGS = 10,
                             ALTER_CONFIGS = 11, IDEMPOTENT_WRITE = 12, CREATE_TOKENS = 13;
inline constexpr const char* CLUSTER_NAME = "kafka-cluster";
}  // namespace acl

struct ErrorWithMessage {
    std::int16_t error = 0;
    void code(Coder& io) {
        io(error);
        io.unused<NullableString>(0);
    }
};

struct AclResource {
    std::int8_t type = acl::TOPIC;
    std::string name = "*";
    std::int8_t pattern = acl::LITERAL;
    void code(Coder& io) { io(type, name, pattern); }
    auto operator<=>(const AclResource&) const = default;
};

struct AclEntry {
    std::string principal = {};
    std::int8_t operation = acl::ALL;
    std::int8_t permission = acl::ALLOW;
    std::string host = "*";
    void code(Coder& io) { io(principal, host, operation, permission); }
    auto operator<=>(const AclEntry&) const = default;
};

struct AclBinding {
    AclResource resource = {};
    AclEntry entry = {};
    void code(Coder& io) { io(resource, entry); }
    auto operator<=>(const AclBinding&) const = default;
};

struct AclFilter {
    std::int8_t type = acl::ANY;
    NullableString name = {};
    std::int8_t pattern = acl::ANY;
    NullableString principal = {};
    NullableString host = {};
    std::int8_t operation = acl::ANY;
    std::int8_t permission = acl::ANY;
    void code(Coder& io) { io(type, name, pattern, principal, host, operation, permission); }
};

template <class Item>
struct ResultList {
    std::vector<Item> results = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0);  // throttle time
        io(results);
    }
};

template <class Item>
struct Listing {
    ErrorWithMessage head = {};
    std::vector<Item> results = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0);  // throttle time
        io(head, results);
    }
};

struct DescribeAcls {
    static constexpr Api API = {"DescribeAcls", 29, 1, 3, 2};
    struct Listed {
        AclResource resource = {};
        std::vector<AclEntry> entries = {};
        void code(Coder& io) { io(resource, entries); }
    };
    using Response = Listing<Listed>;
    AclFilter filter = {};
    void code(Coder& io) { io(filter); }
};

struct CreateAcls {
    static constexpr Api API = {"CreateAcls", 30, 1, 3, 2};
    using Response = ResultList<ErrorWithMessage>;
    std::vector<AclBinding> bindings = {};
    void code(Coder& io) { io(bindings); }
};

struct DeleteAcls {
    static constexpr Api API = {"DeleteAcls", 31, 1, 3, 2};
    struct Match {
        AclBinding binding = {};
        ErrorWithMessage head = {};
        void code(Coder& io) { io(head, binding); }
    };
    struct Filtered {
        ErrorWithMessage head = {};
        std::vector<Match> matches = {};
        void code(Coder& io) { io(head, matches); }
    };
    using Response = ResultList<Filtered>;
    std::vector<AclFilter> filters = {};
    void code(Coder& io) { io(filters); }
};

struct ScramName {
    std::string user = {};
    std::int8_t mechanism = 1;  // 1: SHA-256, 2: SHA-512
    void code(Coder& io) { io(user, mechanism); }
    auto operator<=>(const ScramName&) const = default;
};

struct ScramSecret {
    ScramName name = {};
    std::int32_t iterations = 0;
    ByteVector salt = {};
    ByteVector salted_password = {};
    void code(Coder& io) { io(name, iterations, salt, salted_password); }
};

struct DescribeUserScramCredentials {
    static constexpr Api API = {"DescribeUserScramCredentials", 50, 0, 0, 0};
    struct Asked {
        std::string user = {};
        void code(Coder& io) { io(user); }
    };
    struct Credential {
        std::int8_t mechanism = 0;
        std::int32_t iterations = 0;
        void code(Coder& io) { io(mechanism, iterations); }
    };
    struct Described {
        std::string user = {};
        ErrorWithMessage head = {};
        std::vector<Credential> credentials = {};
        void code(Coder& io) { io(user, head, credentials); }
    };
    using Response = Listing<Described>;
    std::optional<std::vector<Asked>> users = {};
    void code(Coder& io) { io(users); }
};

struct AlterUserScramCredentials {
    static constexpr Api API = {"AlterUserScramCredentials", 51, 0, 0, 0};
    struct Altered {
        std::string user = {};
        ErrorWithMessage head = {};
        void code(Coder& io) { io(user, head); }
    };
    using Response = ResultList<Altered>;
    std::vector<ScramName> deletions = {};
    std::vector<ScramSecret> upsertions = {};
    void code(Coder& io) { io(deletions, upsertions); }
};

}  // namespace mortar::sim::kafka_wire
