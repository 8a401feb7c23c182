#include "core/retention/topic_agenda.h"

#include <algorithm>

namespace mortar {

void TopicAgenda::add(TopicId topic_id, MonoTime due) {
    const auto [entry, is_new] = due_.try_emplace(topic_id, due);
    if (!is_new) {
        if (entry->second <= due) return;
        queue_.erase({std::exchange(entry->second, due), topic_id});
    }
    queue_.emplace(due, topic_id);
    MORTAR_ASSERT(queue_.size() == due_.size());
}

std::vector<TopicId> TopicAgenda::take_due(const Catalog& catalog, MonoTime now) {
    std::vector<TopicId> topics;
    for (; !queue_.empty() && queue_.begin()->first <= now; queue_.erase(queue_.begin())) {
        topics.push_back(queue_.begin()->second);
        due_.erase(topics.back());
    }
    for (std::size_t left = patrol_count_; left > 0; --left) {
        const Topic* next = catalog.topic_after(patrolled_);
        patrolled_ = next == nullptr ? TopicId() : next->topic_id;
        if (next == nullptr) break;
        topics.push_back(patrolled_);
    }
    std::ranges::sort(topics);
    topics.erase(std::unique(topics.begin(), topics.end()), topics.end());
    return topics;
}

}  // namespace mortar
