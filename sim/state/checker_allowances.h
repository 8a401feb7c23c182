// checker_allowances: tells the checkers about legal things that scripts and outside clients do and the built-in workload never does.
// Use:      it must come first among the checkers, so that they are told before they judge the same event.
#pragma once

#include <map>
#include <string>

#include "sim/checkers/retention_checker.h"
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

    void on_admin(const AdminRequest& admin) override {
        const auto* append =
            std::get_if<wire::AppendToMirrors>(std::get_if<wire::ImportRequest>(&admin.request));
        if (append == nullptr) return;
        for (const wire::MirrorRange& range : append->ranges)
            state_.view.imported.insert(range.key.topic_id);
    }

  private:
    RunState& state_;
    std::map<std::string, TopicId> topic_of_group_;  // of its first subscription
};

}  // namespace mortar::sim
