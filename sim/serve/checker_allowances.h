// checker_allowances: tells the checkers about legal things that outside clients do and the built-in workload never does.
// Use:      it must come first among the checkers, so that they are told before they judge the same event.
#pragma once

#include <map>
#include <string>

#include "sim/state/run_state.h"

namespace mortar::sim {

class CheckerAllowances : public Checker {
  public:
    // It judges nothing, and borrows a number so that reports list no further checker.
    explicit CheckerAllowances(RunState& state)
        : Checker(RETENTION_CHECKER, state.violations), state_(state) {}

    // A group is deleted with its topic, so its name can return on another topic.
    void on_sub_ok(ConnId, const std::string& group, TopicId topic_id,
                   const wire::SubResult&) override {
        if (topic_of_group_.try_emplace(group, topic_id).first->second == topic_id) return;
        for (const auto& checker : state_.checkers)
            checker->on_group_delete_sent(group);
    }

    // If the broker chooses the partition, durable-ack searches only the first few for the record.
    // It skips a topic that it takes for deleted.
    void on_pub_ok(const PubRequest& request, const wire::PubResult&) override {
        const TopicId topic_id = request.asked.topic_id;
        if (request.asked.partition != ANY_PARTITION || !is_wide(topic_id)) return;
        for (const auto& checker : state_.checkers) {
            if (checker->number() == DURABLE_ACK_CHECKER) checker->on_topic_delete_sent(topic_id);
        }
    }

  private:
    static constexpr int DURABLE_ACK_CHECKER = 1;
    static constexpr int RETENTION_CHECKER = 30;
    static constexpr std::uint16_t PARTITIONS_SEARCHED = 64;

    bool is_wide(TopicId topic_id) const {
        for (const auto& node : state_.brokers) {
            const Topic* topic =
                node->is_ready() ? node->broker()->catalog().find_topic(topic_id) : nullptr;
            if (topic != nullptr) return topic->partition_count > PARTITIONS_SEARCHED;
        }
        return true;  // the only broker that knows it is shutting down
    }

    RunState& state_;
    std::map<std::string, TopicId> topic_of_group_;  // of its first subscription
};

}  // namespace mortar::sim
