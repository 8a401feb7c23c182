// TopicRemover removes the files of deleted topics in the background, so that no election or creation waits for them.
// Owns:      its queues, which hold each topic at most once, and a fiber while they are not empty.
// Errors:    none. Files that cannot be removed are logged and reported to on_files_left.
// Suspends:  wait_for_room and close.
// Invariant: it is given only topics whose deletion is committed and saved. No restart opens their logs, and no topic gets their id.
#pragma once

#include <functional>
#include <set>
#include <utility>

#include "core/fiber/event.h"
#include "core/fiber/group.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"

namespace mortar {

// Each retired topic holds memory until it is removed, so a creation waits for a while if there are more.
inline constexpr std::size_t RETIRED_TOPICS_MAX = 64;
inline constexpr Duration REMOVAL_WAIT_MAX = seconds(1);

class TopicRemover {
  public:
    TopicRemover(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                 std::function<void()> on_files_left)
        : env_(env),
          metadata_(metadata),
          partitions_(partitions),
          on_files_left_(std::move(on_files_left)),
          fibers_(env.scheduler) {}

    // A topic that the table has retired, with its dead-letter topic.
    void add_retired(TopicId topic_id);
    // The directory of a deleted topic.
    void add_leftover(TopicId topic_id);
    // Until at most RETIRED_TOPICS_MAX are left, or for REMOVAL_WAIT_MAX. It fails only if the caller is cancelled.
    Result<void> wait_for_room(Fiber& fiber);
    // Finishes the topic under way, unless the caller is cancelled. The next start finds the others as leftovers.
    void close(Fiber& fiber);

  private:
    void start();
    void remove_retired(Fiber& fiber, TopicId topic_id);
    void remove_leftover(Fiber& fiber, TopicId topic_id);

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    std::function<void()> on_files_left_;
    std::set<TopicId> retired_;
    std::set<TopicId> leftovers_;
    bool is_closing_ = false;
    Event removed_;
    Group fibers_;
};

}  // namespace mortar
