// TombstoneClocks runs the topics' compaction clocks for one leader. A failover loses the time since the last committed tick.
#pragma once

#include <map>

#include "core/env/clock.h"
#include "core/meta/catalog.h"

namespace mortar {

class TombstoneClocks {
  public:
    explicit TombstoneClocks(const Clock& clock) : clock_(clock) {}

    // A clock starts from the catalog's time when it is first read.
    std::uint64_t now_ms(const Topic& topic) {
        const MonoTime now = clock_.now();
        const Start& start =
            starts_.try_emplace(topic.topic_id, Start{now, topic.compaction.clock_ms})
                .first->second;
        return start.clock_ms + static_cast<std::uint64_t>((now - start.time).to_ms());
    }
    void forget(TopicId topic_id) { starts_.erase(topic_id); }

  private:
    struct Start {
        MonoTime time;
        std::uint64_t clock_ms = 0;
    };

    const Clock& clock_;
    std::map<TopicId, Start> starts_;
};

}  // namespace mortar
