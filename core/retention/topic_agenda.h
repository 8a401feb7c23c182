// TopicAgenda tells a periodic task which topics to visit, so that its cost follows what has changed and not the number of topics.
// A few more topics take their turn in each round. A change that nobody reported is therefore late, but never lost.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/env/clock.h"
#include "core/meta/catalog.h"

namespace mortar {

class TopicAgenda {
  public:
    explicit TopicAgenda(std::size_t patrol_count) : patrol_count_(patrol_count) {}

    // The earliest time counts. The topic need not exist.
    void add(TopicId topic_id, MonoTime due = {});
    // Ascending and distinct.
    std::vector<TopicId> take_due(const Catalog& catalog, MonoTime now);

  private:
    std::size_t patrol_count_;
    TopicId patrolled_;  // the last one
    std::map<TopicId, MonoTime> due_;
    std::set<std::pair<MonoTime, TopicId>> queue_;  // the same, by time
};

}  // namespace mortar
