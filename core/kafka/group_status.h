// Reports on Kafka groups for the admin port. Topics have their native names, and all other names are as shown_name gives them.
// An offset may be reported a moment before its commit is acknowledged.
// Errors:   those of Terms::enter; QUORUM_LOST if a new term began meanwhile; CANCELLED.
// Suspends: all, but never within one group.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/ids.h"
#include "core/base/result.h"
#include "core/env/fiber.h"

namespace mortar::kafka {

struct Node;
// Returns null while the node recovers, and if it has no Kafka listener.
using NodeSource = std::function<const Node*()>;

struct PartitionReport {
    PartitionIndex partition;
    std::optional<std::uint64_t> offset = {};      // nothing before the first commit
    std::optional<std::uint64_t> end_offset = {};  // nothing while the partition is unavailable
    std::optional<std::uint64_t> lag = {};     // stored records from the offset on, or all of them
    std::optional<std::uint64_t> member = {};  // its place among the members, from 1
};

// The lags are unknown if there is no partition, or if one is unavailable.
class LagTotals {
  public:
    void add(const PartitionReport& partition);
    std::optional<std::uint64_t> largest() const { return if_known(largest_); }
    std::optional<std::uint64_t> sum() const { return if_known(sum_); }
    std::optional<std::uint64_t> offset_sum() const { return if_known(offset_sum_); }

  private:
    std::optional<std::uint64_t> if_known(std::uint64_t value) const;

    bool has_partition_ = false;
    bool has_unavailable_ = false;
    std::uint64_t largest_ = 0;
    std::uint64_t sum_ = 0;
    std::uint64_t offset_sum_ = 0;
};

struct TopicReport {
    std::string name;
    LagTotals lag = {};
    std::vector<PartitionReport> partitions = {};  // those with an offset or a member
};

struct MemberReport {
    std::string member_id;
    std::optional<std::string> instance_id;
    std::string client_id;
    std::string host;
};

struct GroupReport {
    std::string name;
    bool is_rebalancing = false;
    std::uint32_t generation = 0;
    std::string protocol_type;
    std::string protocol;
    std::size_t member_count = 0;
    std::size_t partition_count = 0;
    LagTotals lag;
    std::vector<TopicReport> topics;
    std::vector<MemberReport> members;  // only from report_group
};

// Until a new leader has read the stored groups, it reports none. False if it cannot read them now.
Result<bool> load_groups(Fiber& fiber, const Node& node);

Result<std::optional<GroupReport>> report_group(Fiber& fiber, const Node& node,
                                                std::string_view name);
// In the order of their names, until `visit` returns false. If `after` is a cut name whose group is gone, it starts with the first
// that begins the same.
Result<void> report_groups(Fiber& fiber, const Node& node, const std::optional<std::string>& after,
                           const std::function<bool(const GroupReport&)>& visit);

}  // namespace mortar::kafka
