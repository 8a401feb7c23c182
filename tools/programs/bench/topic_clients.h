// The clients of the many-topics benchmark. Topic number i and its group are both called topic-i.
// Each function connects anew and returns when it is done. Errors are the client library's.
#pragma once

#include "core/base/histogram.h"
#include "tools/programs/bench/cluster.h"
#include "tools/programs/bench/disk_probe.h"

namespace mortar::bench {

// Each with one partition, a group, an age and a size limit, and a message.
Result<void> create_topics(const Cluster& cluster, std::size_t count);
// Waits for the cluster to come up.
Result<void> publish_one(const Cluster& cluster);
// Publishes to all topics in turn, while the groups of the first ones consume.
Result<Round> load_topics(const Cluster& cluster, std::size_t count, std::uint64_t per_second,
                          Duration how_long, Histogram& latency);
// Lists all topics and groups, and describes one of each.
Result<void> list_topics(const Cluster& cluster, std::size_t count);

}  // namespace mortar::bench
