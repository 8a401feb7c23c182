// HoldWatch finds the groups that keep a topic from being freed for long, and names them in the log, for one term of a leader.
// A group is reported if it holds messages beyond a limit for LIMIT_GRACE. It is also reported if it makes no progress for
// STANDSTILL_GRACE while it holds messages that other groups have settled, in a topic that removes those.
// Suspends: nothing.
#pragma once

#include <map>

#include "core/retention/holding_group.h"
#include "core/retention/retention_holds.h"

namespace mortar {

class HoldWatch {
  public:
    static constexpr Duration LIMIT_GRACE = seconds(10);
    static constexpr Duration STANDSTILL_GRACE = seconds(60);

    HoldWatch(Env& env, const RetentionHolds& holds) : env_(env), holds_(holds) {}

    // Returns when to check the topic again, or NEVER.
    MonoTime check(const Topic& topic, const RetentionGoal& goal);
    void forget(TopicId topic_id) { topics_.erase(topic_id); }
    // The first HOLDING_GROUP_COUNT_MAX, by topic id and name.
    std::vector<HoldingGroup> reported(const Catalog& catalog) const;

  private:
    struct Watched {
        RetentionHolds::Holder holder;
        MonoTime beyond_limit_since = NEVER;
        MonoTime still_since = NEVER;
        bool is_reported = false;
    };
    struct WatchedTopic {
        MonoTime next_look_at;
        std::map<std::string, Watched> groups;
    };

    void update(const Topic& topic, const std::string& group, Watched& watched,
                const RetentionHolds::Holder& holder);

    Env& env_;
    const RetentionHolds& holds_;
    std::map<TopicId, WatchedTopic> topics_;
};

}  // namespace mortar
