// Coordinator connects the parts that run the Kafka groups for one term of a leader, and keeps their log open and compact.
// Shape:    every request first calls open. What follows without a suspension sees a loaded state.
// Suspends: open. The end of the term ends every wait.
#pragma once

#include "core/kafka/groups/group_members.h"
#include "core/kafka/groups/group_offset_service.h"
#include "core/kafka/groups/group_reaper.h"

namespace mortar::kafka {

class Coordinator {
  public:
    Coordinator(const CoordinatorLog::Parts& parts, const GroupOptions& options);
    // Fibers that end when cancelled.
    void start(Group& fibers);
    void stop();

    Code open(Fiber& fiber, CoordinatorLog::Use use);
    bool is_loaded() const { return groups_.is_loaded(); }

    CoordinatorLog& log() { return log_; }
    GroupTopics& topics() { return topics_; }
    TopicNames topics_of(std::string_view name) { return topics_.topics_of(name); }
    GroupHolds& holds() { return holds_; }
    GroupRegistry& groups() { return groups_; }
    const GroupRegistry& groups() const { return groups_; }
    GroupMembers& members() { return members_; }
    ModernMembers& modern_members() { return modern_members_; }
    GroupOffsetService& offsets() { return offsets_; }

  private:
    Result<void> load(Fiber& fiber);
    Result<void> open_and_adopt(Fiber& fiber, CoordinatorLog::Use use);
    void keep_log(Fiber& fiber);

    Env& env_;
    const MetadataLog& metadata_;
    const LeaderTerm& term_;
    GroupOptions options_;
    CoordinatorLog log_;
    GroupTopics topics_;
    GroupHolds holds_;
    GroupRegistry groups_{env_, metadata_, options_, log_, topics_, holds_};
    ModernMembers modern_members_{env_, metadata_, groups_};
    GroupMembers members_{env_, metadata_, groups_, modern_members_};
    GroupOffsetService offsets_{env_, log_, topics_, holds_, groups_};
    GroupReaper reaper_;
};

}  // namespace mortar::kafka
