// J3: a segment that a truncation removed can return from an old copy, and its name then hides the records that replaced it.
// Epochs never fall along a log, so a segment is stale if it begins in an earlier epoch than one before it.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "core/env/env.h"
#include "core/log/checkpoint.h"
#include "core/log/segment.h"

namespace mortar {

class StaleSegments {
  public:
    // In the block layout.
    static constexpr std::size_t FIRST_RECORD_OFFSET = BLOCK_BYTES + MARK_BYTES;
    static constexpr std::size_t FILE_START_BYTES = FIRST_RECORD_OFFSET + RECORD_FIXED_BYTES;

    // segments: of the log, ascending.
    StaleSegments(Env& env, const std::string& directory,
                  const std::vector<std::shared_ptr<Segment>>& segments)
        : env_(env), directory_(directory), segments_(segments) {}

    // A segment takes part only if FILE_START_BYTES of it are given.
    void note_file_start(std::size_t index, ByteSpan bytes);
    // Renames the stale files, and returns their indexes, descending. Trims and the log's removal delete the renamed files.
    // The old copy may have overwritten other segments, so the checkpoint is first changed to have the whole log read.
    Result<std::vector<std::size_t>> set_aside(Fiber& fiber, const LogEnd& synced,
                                               std::optional<Checkpoint>& checkpoint);

  private:
    std::vector<std::size_t> find(const LogEnd& synced) const;
    Result<void> verify_first_epochs(Fiber& fiber);

    Env& env_;
    const std::string& directory_;
    const std::vector<std::shared_ptr<Segment>>& segments_;
    std::vector<std::optional<LeaderEpoch>> first_epochs_;  // by segment
};

}  // namespace mortar
