#include "core/partition/log_opener.h"

#include <algorithm>
#include <utility>

#include "core/log/journal.h"
#include "core/log/tail_cache.h"
#include "core/log/unopened_log.h"
#include "core/partition/window_file.h"

namespace mortar {

LogOpener::LogOpener(Env& env, LogOptions options, BeforeRepair before_repair, OpenLog open_log)
    : env_(env),
      options_(std::move(options)),
      before_repair_(std::move(before_repair)),
      open_log_(std::move(open_log)),
      tails_(std::make_shared<TailBudget>(options_.shared.tail_bytes_max)) {}

Result<OpenedLog> LogOpener::open(Fiber& fiber, PartitionKey key, const KnownSynced& known) {
    const std::string directory = partition_folder(key);
    OpenedLog opened;
    opened.log = MORTAR_TRY(open_log(fiber, key, known));
    opened.known_committed = opened.log->trimmed().last;
    // The manifest knows if an empty log has had records.
    if (is_journaled() && opened.log->end().last == Sequence(0)) return opened;
    // A quarantined partition is served by nobody, so nobody asks its windows.
    if (opened.log->faulty_from().has_value()) return opened;
    Result<OpenedWindows> windows =
        open_windows(fiber, env_, directory, *opened.log, opened.log->flushed_sequence());
    if (windows.ok()) {
        opened.windows = std::move(windows->windows);
        opened.spans = std::move(windows->spans);
        opened.known_committed = std::max(opened.known_committed, windows->known_committed);
        // Without them, lags are only too high. A log that the read finds corrupt or failed reports that itself.
        if (Result<SequenceJumps> jumps = SequenceJumps::find(fiber, *opened.log); jumps.ok())
            opened.jumps = std::move(*jumps);
    } else if (!opened.log->faulty_from().has_value()) {
        // Reading replayed records may need their write-back. Its disk error is the cause, and must not stop the node.
        if (const std::optional<Error> failure = opened.log->failure();
            failure && windows.is(ErrorCode::LOG_CLOSED))
            windows = *failure;
        // It may have begun to write what it replayed. The journal keeps whatever it has not stored.
        opened.log->skip_write_back();
        (void)opened.log->close(fiber);
        return std::move(windows).error();
    }
    return opened;
}

Result<std::unique_ptr<PartitionLog>> LogOpener::open_log(Fiber& fiber, PartitionKey key,
                                                          const KnownSynced& known) {
    const std::string directory = partition_folder(key);
    if (open_log_) return open_log_(fiber, directory, log_name(key));
    LogOptions options = options_;
    options.before_repair = [this, key](Fiber& at) {
        return before_repair_ ? before_repair_(at, key) : Result<void>();
    };
    options.known_synced = known;
    options.key = key;
    return PartitionLog::open(fiber, env_, directory, log_name(key), std::move(options), tails_);
}

std::shared_ptr<PartitionLog> LogOpener::placeholder(PartitionKey key, const Error& error) {
    env_.log.error("partition_not_opened", {{"partition", log_name(key)},
                                            {"reason", error.to_string()},
                                            {"advice", "check the disk; it is tried again"}});
    return std::make_shared<UnopenedLog>(env_, partition_folder(key), error);
}

bool LogOpener::is_journaled() const {
    return options_.journal != nullptr;
}

}  // namespace mortar
