// What the admin port says about a client connection.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/ids.h"
#include "core/env/clock.h"

namespace mortar {

struct ClientStatus {
    struct Member {
        GroupId group_id;
        MemberId member_id;
    };
    std::uint64_t id = 0;  // in order of arrival, from 1
    std::string peer;
    std::string token;  // its name
    std::string name;   // the client's own; may be empty
    Duration age;
    std::vector<Member> members;
    bool is_kafka = false;
    std::string kafka_group = {};  // of its latest heartbeat or assignment
};

struct ClientFilter {
    std::uint64_t after_id = 0;
    std::size_t count_max = 0;
    std::optional<GroupId> group_id;  // only its members
};

}  // namespace mortar
