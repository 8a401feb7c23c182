#include "core/meta/metadata_syncer.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/meta/metadata_log.h"

namespace mortar {

void MetadataSyncer::start_writing() {
    if (writer_.size() > 0 || status_.is_closed()) return;
    writer_.spawn("metadata.writer", [this](Fiber& fiber) { write(fiber); });
}

void MetadataSyncer::reopen_if_failed() {
    if (!status_.failure() || status_.is_stopping() || reopener_.size() > 0) return;
    reopener_.spawn("metadata.reopen", [this](Fiber& fiber) { reopen(fiber); });
}

void MetadataSyncer::stop(Fiber& fiber) {
    MORTAR_ASSERT(status_.is_stopping());
    if (!writer_.join(fiber).ok()) writer_.cancel_and_join(fiber);
    reopener_.cancel_and_join(fiber);
}

void MetadataSyncer::write(Fiber& fiber) {
    while (!status_.failure()) {
        const Result<Mutex::Guard> guard = store_.mutex().lock(fiber);
        if (!guard.ok() || status_.failure()) break;
        const Result<bool> has_more = store_.write_step(fiber);
        if (!has_more.ok()) store_.fail(has_more.error());
        if (!has_more.ok() || !*has_more) break;
    }
    reopen_if_failed();
}

void MetadataSyncer::reopen(Fiber& fiber) {
    for (Duration backoff = METADATA_REOPEN_BACKOFF_MIN;;
         backoff = std::min(backoff * 2, METADATA_REOPEN_BACKOFF_MAX)) {
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, backoff)).ok()) return;
        const Result<void> reopened = try_reopen(fiber);
        if (reopened.is(ErrorCode::CANCELLED)) return;
        if (reopened.ok()) break;
        status_.set_failure(reopened.error());
        env_.log.error("metadata_reopen_failed", {{"reason", reopened.error().to_string()},
                                                  {"advice", "check the disk; it is tried again"}});
    }
    status_.set_failure(std::nullopt);
    events_.status_changed();
    start_writing();
}

Result<void> MetadataSyncer::try_reopen(Fiber& fiber) {
    const Mutex::Guard guard = MORTAR_TRY(store_.mutex().lock(fiber));
    return store_.reload(fiber);
}

}  // namespace mortar
