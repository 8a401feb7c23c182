// The messages of a group's members, and those that list, describe and delete groups.
#pragma once

#include "core/kafka/protocol/messages/common.h"

namespace mortar::kafka {

struct NamedBytes {
    std::string_view name;
    ByteSpan bytes;
};

struct MemberName {
    std::string_view member_id;
    NullableString instance_id = {};  // of a static member

    void fields(auto& f, Versions with_instance_id) {
        f("MemberId", member_id);
        f("GroupInstanceId", instance_id, with_instance_id);
    }
};

// Who a request claims to come from.
struct MemberClaim {
    std::string_view group;
    std::int32_t generation = -1;
    MemberName member = {};
};

struct JoinGroupRequest {
    std::string_view group;
    std::int32_t session_timeout_ms = 0;
    std::int32_t rebalance_timeout_ms = 0;
    MemberName member = {};
    std::string_view protocol_type = {};
    std::vector<NamedBytes> protocols = {};

    void fields(auto& f) {
        f("GroupId", group);
        f("SessionTimeoutMs", session_timeout_ms);
        f("RebalanceTimeoutMs", rebalance_timeout_ms, since(1));
        if (f.version() == 0) rebalance_timeout_ms = session_timeout_ms;
        member.fields(f, since(5));
        f("ProtocolType", protocol_type);
        f.array("Protocols", protocols, [&](auto& protocol) {
            f("Name", protocol.name);
            f("Metadata", protocol.bytes);
        });
        f.ignored("Reason", NullableString(), since(8));
    }
};

struct JoinGroupResponse {
    struct Member {
        std::string member_id;
        std::optional<std::string> instance_id;
        ByteVector metadata;
    };
    Code code = Code::NONE;
    std::string member_id = {};
    std::int32_t generation = -1;
    std::string protocol = {};
    std::string leader_id = {};
    std::vector<Member> members = {};  // only for the leader
    std::string protocol_type = {};
    bool skips_assignment = false;

    void fields(auto& f) {
        f.throttle_time(since(2));
        f("ErrorCode", code);
        f("GenerationId", generation);
        f("ProtocolType", protocol_type, since(7).nullable());
        f("ProtocolName", protocol, nullable(7));
        f("Leader", leader_id);
        f("SkipAssignment", skips_assignment, since(9));
        f("MemberId", member_id);
        f.array("Members", members, [&](auto& member) {
            f("MemberId", member.member_id);
            f("GroupInstanceId", member.instance_id, since(5));
            f("Metadata", member.metadata);
        });
    }
};

struct SyncGroupRequest {
    MemberClaim claim;
    std::vector<NamedBytes> assignments;
    NullableString protocol_type = {};
    NullableString protocol = {};

    void fields(auto& f) {
        f("GroupId", claim.group);
        f("GenerationId", claim.generation);
        claim.member.fields(f, since(3));
        f("ProtocolType", protocol_type, since(5));
        f("ProtocolName", protocol, since(5));
        f.array("Assignments", assignments, [&](auto& assignment) {
            f("MemberId", assignment.name);
            f("Assignment", assignment.bytes);
        });
    }
};

struct SyncGroupResponse {
    Code code = Code::NONE;
    ByteVector assignment = {};
    std::string protocol_type = {};
    std::string protocol = {};

    void fields(auto& f) {
        f.throttle_time(since(1));
        f("ErrorCode", code);
        f("ProtocolType", protocol_type, since(5).nullable());
        f("ProtocolName", protocol, since(5).nullable());
        f("Assignment", assignment);
    }
};

struct HeartbeatRequest {
    MemberClaim claim;

    void fields(auto& f) {
        f("GroupId", claim.group);
        f("GenerationId", claim.generation);
        claim.member.fields(f, since(3));
    }
};

struct HeartbeatResponse {
    Code code = Code::NONE;

    void fields(auto& f) {
        f.throttle_time(since(1));
        f("ErrorCode", code);
    }
};

struct LeaveGroupRequest {
    std::string_view group;
    std::vector<MemberName> members;

    void fields(auto& f) {
        f("GroupId", group);
        if (f.version() < 3) f("MemberId", only(members).member_id);
        f.array("Members", members, since(3), [&](auto& member) {
            member.fields(f, since(3));
            f.ignored("Reason", NullableString(), since(5));
        });
    }
};

struct LeaveGroupResponse {
    struct Member {
        std::string member_id;
        std::optional<std::string> instance_id;
        Code code = Code::NONE;
    };
    Code code = Code::NONE;
    std::vector<Member> members = {};

    void fields(auto& f) {
        f.throttle_time(since(1));
        f("ErrorCode", f.version() < 3 && !members.empty() ? only(members).code : code);
        f.array("Members", members, since(3), [&](auto& member) {
            f("MemberId", member.member_id);
            f("GroupInstanceId", member.instance_id);
            f("ErrorCode", member.code);
        });
    }
};

struct DescribeGroupsRequest {
    std::vector<std::string_view> groups;
    bool wants_operations = false;

    void fields(auto& f) {
        f("Groups", groups);
        f("IncludeAuthorizedOperations", wants_operations, since(3));
    }
};

struct DescribeGroupsResponse {
    struct Member {
        std::string member_id;
        std::optional<std::string> instance_id;
        std::string client_id;
        std::string host;
        ByteVector metadata;
        ByteVector assignment;
    };
    struct Group {
        std::string name;
        Status status = {};
        std::string state = {};
        std::string protocol_type = {};
        std::string protocol = {};
        std::vector<Member> members = {};
        std::int32_t operations = OPERATIONS_OMITTED;
    };
    std::vector<Group> groups;

    void fields(auto& f) {
        f.throttle_time(since(1));
        f.array("Groups", groups, [&](auto& group) {
            f.status(group.status, since(6));
            f("GroupId", group.name);
            f("GroupState", group.state);
            f("ProtocolType", group.protocol_type);
            f("ProtocolData", group.protocol);
            f.array("Members", group.members, [&](auto& member) {
                f("MemberId", member.member_id);
                f("GroupInstanceId", member.instance_id, since(4));
                f("ClientId", member.client_id);
                f("ClientHost", member.host);
                f("MemberMetadata", member.metadata);
                f("MemberAssignment", member.assignment);
            });
            f("AuthorizedOperations", group.operations, since(3));
        });
    }
};

struct ListGroupsRequest {
    std::vector<std::string_view> states;  // none: all
    std::vector<std::string_view> types;   // none: all

    void fields(auto& f) {
        f("StatesFilter", states, since(4));
        f("TypesFilter", types, since(5));
    }
};

struct ListGroupsResponse {
    struct Group {
        std::string name;
        std::string protocol_type;
        std::string state;
        std::string type = {};
    };
    Code code = Code::NONE;
    std::vector<Group> groups = {};

    void fields(auto& f) {
        f.throttle_time(since(1));
        f("ErrorCode", code);
        f.array("Groups", groups, [&](auto& group) {
            f("GroupId", group.name);
            f("ProtocolType", group.protocol_type);
            f("GroupState", group.state, since(4));
            f("GroupType", group.type, since(5));
        });
    }
};

struct DeleteGroupsRequest {
    std::vector<std::string_view> groups;

    void fields(auto& f) { f("GroupsNames", groups); }
};

struct DeleteGroupsResponse {
    struct Group {
        std::string name;
        Status status;
    };
    std::vector<Group> groups;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Results", groups, [&](auto& group) {
            f("GroupId", group.name);
            f.status(group.status, since(3));
        });
    }
};

}  // namespace mortar::kafka
