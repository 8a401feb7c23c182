// 81: neither removal when settled nor a plain purge passes the highest offset that the workload's Kafka group has tried to commit.
// Limits and purges that drop unsettled messages may, but only for the messages that they name, and while they are in force.
#include <fmt/format.h>

#include <algorithm>

#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class KafkaGroupHolds final : public KafkaChecker {
  public:
    KafkaGroupHolds(const WorldView& world, MayDrop may_drop, Violations& violations)
        : KafkaChecker(KAFKA_HOLDS_CHECKER, violations),
          world_(world),
          may_drop_(std::move(may_drop)) {}

    void on_commit_sent(std::uint64_t, const KafkaOffset& offset) override {
        if (offset.group != KAFKA_WORKLOAD_GROUP) return;
        std::int64_t& highest = holds_[{offset.topic, offset.partition}].highest;
        highest = std::max(highest, offset.offset);
    }

    void on_commit_answered(KafkaTicks, const KafkaOffset& offset, std::int32_t,
                            kafka_wire::Code error) override {
        if (offset.group != KAFKA_WORKLOAD_GROUP || error != kafka_wire::NO_ERROR) return;
        Hold& hold = holds_[{offset.topic, offset.partition}];
        if (!hold.is_acknowledged) (void)world_.trimmed_through({});  // reports the earlier trims
        hold.is_acknowledged = true;
    }

    void on_trim_committed(const std::string& topic, PartitionKey log, Sequence through) override {
        const auto found = holds_.find({topic, log.partition.value});
        if (found == holds_.end() || !found->second.is_acknowledged) return;
        Hold& hold = found->second;
        // One trim may have been proposed before the group existed.
        if (!std::exchange(hold.is_in_force, true)) return;
        judge(std::cmp_less_equal(through.value, hold.highest) || may_drop_(topic, log, through),
              "a message stays until every Kafka group has committed it", [&] {
                  return seen_at_offset(
                      log, hold.highest,
                      fmt::format("is the group's next, but the log starts at {}", through.value));
              });
    }

  private:
    struct Hold {
        std::int64_t highest = 0;
        bool is_acknowledged = false;
        bool is_in_force = false;
    };

    const WorldView& world_;
    MayDrop may_drop_;
    std::map<std::pair<std::string, std::int32_t>, Hold> holds_;  // by topic and partition
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_hold_checker(const WorldView& world, MayDrop may_drop,
                                                      Violations& violations) {
    return std::make_unique<KafkaGroupHolds>(world, std::move(may_drop), violations);
}

}  // namespace mortar::sim
