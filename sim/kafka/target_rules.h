// What the broker's assignors must compute, stated as plainly as possible. Members are numbered in the order that breaks ties.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace mortar::sim::kafka_wire {

using Names = std::set<std::string>;
using TopicPartition = std::pair<std::string, std::int32_t>;
using Partitions = std::set<TopicPartition>;

// The subscribers of each partition's topic.
using Takers = std::map<TopicPartition, std::vector<std::size_t>>;

std::vector<Partitions> range_targets(const Takers& takers, std::size_t member_count);
std::vector<Partitions> uniform_targets(const Takers& takers, std::vector<Partitions> targets);

}  // namespace mortar::sim::kafka_wire
