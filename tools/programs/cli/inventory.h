// Topics and groups for the commands that list and describe them, in the JSON form of /stats.
// They come from the admin port if its address is known, since it reports more and needs no token, and otherwise from the client
// port. What the source does not report is null.
// Errors:   AdminRefusal; HTTP_NOT_FOUND for an unknown name.
// Suspends: all.
#pragma once

#include <string>

#include "tools/programs/cli/admin_stats.h"

namespace mortar::cli {

// Arrays.
AdminPage fetch_topics(Fiber& fiber, Session& session, bool with_dead_letters);
AdminPage fetch_groups(Fiber& fiber, Session& session);
// Cheaper, but a group may have only the fields group and topic.
AdminPage fetch_group_names(Fiber& fiber, Session& session);

// Objects with a partition_list.
AdminPage fetch_topic(Fiber& fiber, Session& session, const std::string& name);
// needs_exact_lag prefers the client port: in /stats, a partition's lag includes what was settled out of order.
AdminPage fetch_group(Fiber& fiber, Session& session, const std::string& name,
                      bool needs_exact_lag);

nlohmann::ordered_json retention_json(const RetentionPolicy& policy);

// One page of /kafka/groups, or the same from the client port. A quiet session does not try an assumed admin address.
AdminPage fetch_kafka_groups(Fiber& fiber, Session& session, const std::string& admin_query,
                             const wire::GroupRequest& request);

}  // namespace mortar::cli
