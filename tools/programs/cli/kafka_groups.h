// Kafka consumer groups in the `groups` commands. Only the admin port reports them.
// Without --kafka they never reach output that a program reads.
// Suspends: all.
#pragma once

#include <string>

#include "tools/programs/cli/cli.h"

namespace mortar::cli {

int kafka_groups_list(Fiber& fiber, Session& session, const GroupsList& arguments);
int kafka_groups_describe(Fiber& fiber, Session& session, const GroupsDescribe& arguments);

// The rest add to a command for native groups. They give up quickly and silently, and do not use an assumed admin address.

void append_kafka_groups(Fiber& fiber, const Session& session, const GroupsList& arguments);
// Nothing if that cannot be found out.
std::optional<bool> has_kafka_group(Fiber& fiber, const Session& session, const std::string& name);
// Names the option of Kafka's tool that does the same, unless there is certainly no such Kafka group.
void suggest_kafka_tool(Fiber& fiber, const Session& session, const std::string& name,
                        const char* option);

}  // namespace mortar::cli
