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

  private:
    static constexpr int RETENTION_CHECKER = 30;

    RunState& state_;
    std::map<std::string, TopicId> topic_of_group_;  // of its first subscription
};

}  // namespace mortar::sim
