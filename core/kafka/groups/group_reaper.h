// GroupReaper does what no request does: it passes deadlines to the groups, and deletes those whose offsets have expired.
// Suspends: run, until it is cancelled or the term ends.
#pragma once

#include "core/kafka/groups/group_registry.h"

namespace mortar::kafka {

class GroupReaper {
  public:
    GroupReaper(const CoordinatorLog::Parts& parts, const GroupOptions& options,
                const CoordinatorLog& log, GroupRegistry& groups)
        : env_(parts.env),
          metadata_(parts.metadata),
          term_(parts.view.term()),
          options_(options),
          log_(log),
          groups_(groups) {}

    void run(Fiber& fiber);

  private:
    using Position = GroupRegistry::Position;

    void on_due(Position group);
    // False if it stays.
    bool delete_if_abandoned(Position group);
    bool has_live_offsets(std::string_view name) const;

    Env& env_;
    const MetadataLog& metadata_;
    const LeaderTerm& term_;
    const GroupOptions& options_;
    const CoordinatorLog& log_;
    GroupRegistry& groups_;
};

}  // namespace mortar::kafka
