// TopicThrottle lets the producers of some topics append only as much as compaction grants them, while it is behind in those topics.
// Shape:     the topics share one credit, which an append may overdraw. All who wait go on together once it is positive again.
// Errors:    CANCELLED. Nothing is refused: a request that reaches its deadline goes ahead.
// Suspends:  wait.
// Invariant: a hold ends by itself unless it is renewed. Without one, nothing here reads the clock.
#pragma once

#include <set>

#include "core/base/ids.h"
#include "core/env/clock.h"
#include "core/fiber/event.h"

namespace mortar {

class TopicThrottle {
  public:
    explicit TopicThrottle(const Clock& clock) : clock_(clock) {}

    // Replaces the topics that are held. The credit starts at burst_bytes, and never exceeds that.
    void hold(std::set<TopicId> topics, MonoTime until, std::uint64_t burst_bytes);
    void release() { hold({}, {}, 0); }
    void grant(std::uint64_t bytes);
    void on_appended(TopicId topic_id, std::uint64_t bytes) {
        if (!topics_.empty() && topics_.contains(topic_id))
            credit_bytes_ -= static_cast<std::int64_t>(bytes);
    }

    bool is_active() const { return !topics_.empty() && clock_.now() < until_; }
    // Whether the producers of any topic have to wait now.
    bool is_holding() const { return credit_bytes_ <= 0 && is_active(); }
    bool holds(TopicId topic_id) const { return is_holding() && topics_.contains(topic_id); }
    Result<void> wait(Fiber& fiber, TopicId topic_id, MonoTime deadline);
    std::uint64_t delayed_count() const { return delayed_count_; }

  private:
    const Clock& clock_;
    std::set<TopicId> topics_;
    MonoTime until_;
    std::int64_t burst_bytes_ = 0;
    std::int64_t credit_bytes_ = 0;
    std::uint64_t delayed_count_ = 0;
    Event may_go_on_;
};

}  // namespace mortar
