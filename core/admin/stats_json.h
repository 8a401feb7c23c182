// What the JSON of /stats and /kafka/groups has in common.
#pragma once

#include "core/admin/stats.h"
#include "core/base/json.h"

namespace mortar {

inline void write_known(JsonWriter& writer, bool is_known, std::optional<std::uint64_t> number) {
    if (is_known && number) {
        writer.number(*number);
    } else {
        writer.value(JsonValue{});
    }
}

// Into an open object: where to ask instead of this node, or null.
inline void write_leader_admin(JsonWriter& writer, const NodeStatus& node) {
    writer.key("leader_admin");
    for (const NodeStatus::Admin& admin : node.admins) {
        const bool leads = admin.node_id == node.leader_id && admin.node_id != node.node_id;
        if (leads && !admin.addr.empty()) {
            writer.string(admin.addr);
            return;
        }
    }
    writer.value(JsonValue{});
}

}  // namespace mortar
