#include "core/partition/topic_remover.h"

#include <string>

#include "core/fiber/deadline.h"
#include "core/partition/leftovers.h"

namespace mortar {

void TopicRemover::add_retired(TopicId topic_id) {
    retired_.insert(topic_id);
    start();
}

void TopicRemover::add_leftover(TopicId topic_id) {
    leftovers_.insert(topic_id);
    start();
}

Result<void> TopicRemover::wait_for_room(Fiber& fiber) {
    const MonoTime deadline = deadline_after(env_.clock, REMOVAL_WAIT_MAX);
    while (retired_.size() > RETIRED_TOPICS_MAX) {
        Result<void> woken = removed_.wait(fiber, deadline);
        if (woken.is(ErrorCode::TIMED_OUT)) break;
        if (!woken.ok()) return woken;
    }
    return {};
}

void TopicRemover::close(Fiber& fiber) {
    is_closing_ = true;
    if (!fibers_.join(fiber).ok()) fibers_.cancel_and_join(fiber);
}

void TopicRemover::start() {
    if (fibers_.size() > 0) return;
    fibers_.spawn("broker.remove", [this](Fiber& fiber) {
        while (!retired_.empty() || !leftovers_.empty()) {
            // Retired topics first: a sweep may list the directory of one whose logs are still open.
            if (!retired_.empty()) {
                remove_retired(fiber, retired_.extract(retired_.begin()).value());
                removed_.notify_all();
            } else {
                remove_leftover(fiber, leftovers_.extract(leftovers_.begin()).value());
            }
            env_.scheduler.yield_if_due(fiber);
            if (is_closing_) return;
        }
    });
}

void TopicRemover::remove_retired(Fiber& fiber, TopicId topic_id) {
    for (const TopicId id : {topic_id, topic_id.next()}) {
        const Result<void> removed = partitions_.remove_prepared(fiber, id);
        if (removed.ok() || removed.is(ErrorCode::CANCELLED)) continue;
        env_.log.warn("topic_files_left", {{"topic_id", std::to_string(id.value)},
                                           {"reason", removed.error().to_string()}});
        on_files_left_();
    }
}

void TopicRemover::remove_leftover(Fiber& fiber, TopicId topic_id) {
    // A repair may have replaced the catalog since the sweep.
    if (!is_deleted_log({topic_id, {}}, metadata_.catalog()) ||
        !remove_leftover_topic(fiber, env_, topic_id).ok())
        on_files_left_();
}

}  // namespace mortar
