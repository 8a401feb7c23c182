// LogOpener recovers a partition's log and its producer windows from disk. A corrupt log opens, without windows.
// Owns:     the options of the node's logs, and the memory that their tail caches share.
// Errors:   IO_ERROR, NO_SPACE, UNSUPPORTED_FORMAT, that of before_repair; CHECKSUM_MISMATCH or NOT_FOUND if a file goes bad meanwhile.
// Suspends: open.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/partition/partition.h"

namespace mortar {

class LogOpener {
  public:
    using BeforeRepair = std::function<Result<void>(Fiber&, PartitionKey)>;
    using OpenLog = std::function<Result<std::unique_ptr<PartitionLog>>(
        Fiber& fiber, const std::string& directory, const std::string& name)>;
    // open_log: for tests; null opens the log on disk.
    LogOpener(Env& env, LogOptions options, BeforeRepair before_repair, OpenLog open_log);

    // known: from the same log, if this process had it open before.
    Result<OpenedLog> open(Fiber& fiber, PartitionKey key, const KnownSynced& known);
    // Logs the error, and returns a failed log that stands for the one that cannot be opened.
    std::shared_ptr<PartitionLog> placeholder(PartitionKey key, const Error& error);

    const LogOptions& options() const { return options_; }
    bool is_journaled() const;

  private:
    Result<std::unique_ptr<PartitionLog>> open_log(Fiber& fiber, PartitionKey key,
                                                   const KnownSynced& known);

    Env& env_;
    LogOptions options_;
    BeforeRepair before_repair_;
    OpenLog open_log_;
    std::shared_ptr<TailBudget> tails_;
};

}  // namespace mortar
