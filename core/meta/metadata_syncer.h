// MetadataSyncer runs the metadata log's background work. One fiber syncs appended records and writes generations that are
// due; after a failure, another opens the files again, with backoff. Each lives only while it has work.
// Suspends: stop.
#pragma once

#include "core/fiber/group.h"
#include "core/meta/metadata_store.h"

namespace mortar {

class MetadataSyncer {
  public:
    MetadataSyncer(Env& env, MetadataStatus& status, MetadataEvents& events, MetadataStore& store)
        : env_(env),
          status_(status),
          events_(events),
          store_(store),
          writer_(env.scheduler),
          reopener_(env.scheduler) {}

    // Does nothing while the log is closed, or the fiber runs.
    void start_writing();
    // Must follow each use of the store that can fail the log.
    void reopen_if_failed();
    // Lets the writer finish, unless this fiber is cancelled. The log is stopping.
    void stop(Fiber& fiber);

  private:
    void write(Fiber& fiber);
    void reopen(Fiber& fiber);
    Result<void> try_reopen(Fiber& fiber);

    Env& env_;
    MetadataStatus& status_;
    MetadataEvents& events_;
    MetadataStore& store_;
    Group writer_;
    Group reopener_;
};

}  // namespace mortar
