// GrowthChecker: 52, for one topic to which partitions are added. An acknowledged addition lasts, a producer's keys stay in their
// partitions, no message is stored in two places, and each group receives every acknowledged message.
#pragma once

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class GrowthChecker final : public Checker {
  public:
    explicit GrowthChecker(Violations& violations) : Checker(52, violations) {}

    void on_count(std::uint16_t found, std::uint16_t acknowledged);
    // Values are unique, and no two producers share a key.
    void on_published(const std::string& key, const std::string& value,
                      const client::Published& published);
    void on_received(const std::string& group, const client::Message& message);
    bool has_received_all(const std::string& group);
    void on_drained(const std::string& group);

    void on_msg(const MsgSent& sent) override;

  private:
    using Place = std::pair<PartitionKey, Sequence>;
    void judge_place(const std::string& value, const Place& place);

    std::map<std::string, PartitionIndex> partition_of_key_;
    std::map<std::string, Place> place_of_value_;
    std::set<Place> acknowledged_;
    std::map<std::string, std::set<Place>> received_;  // by group
};

}  // namespace mortar::sim
