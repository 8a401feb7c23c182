#include "core/kafka/groups/coordinator.h"

#include "core/fiber/deadline.h"
#include "core/meta/authorization.h"

namespace mortar::kafka {

Coordinator::Coordinator(const CoordinatorLog::Parts& parts, const GroupOptions& options)
    : env_(parts.env),
      metadata_(parts.metadata),
      term_(parts.view.term()),
      options_(options),
      log_(parts, options_.compaction_bytes_min),
      topics_(metadata_, log_),
      holds_({metadata_, parts.view, log_, topics_, std::bind_front(&Coordinator::is_loaded, this),
              std::bind_front(&Coordinator::load, this)}),
      reaper_(parts, options_, log_, groups_) {}

void Coordinator::start(Group& fibers) {
    fibers.spawn("kafka.deadlines", [this](Fiber& fiber) { reaper_.run(fiber); });
    fibers.spawn("kafka.offsets", [this](Fiber& fiber) { keep_log(fiber); });
}

void Coordinator::stop() {
    log_.stop();
    groups_.stop();
}

Code Coordinator::open(Fiber& fiber, CoordinatorLog::Use use) {
    if (groups_.is_stopped()) return Code::NOT_COORDINATOR;
    const Result<void> opened = open_and_adopt(fiber, use);
    if (groups_.is_stopped()) return Code::NOT_COORDINATOR;
    // The client's connection is being closed, so the code only has to end the request.
    if (!check_authorization(metadata_, fiber).ok()) return Code::COORDINATOR_NOT_AVAILABLE;
    return coordinator_code(opened.ok() ? term_.check_lease() : opened);
}

Result<void> Coordinator::load(Fiber& fiber) {
    return open_and_adopt(fiber, CoordinatorLog::Use::READ);
}

Result<void> Coordinator::open_and_adopt(Fiber& fiber, CoordinatorLog::Use use) {
    while (true) {
        MORTAR_TRY(log_.open(fiber, use));
        if (groups_.is_stopped() || groups_.adopt_stored_groups()) return {};
        env_.scheduler.yield_if_due(fiber);
    }
}

void Coordinator::keep_log(Fiber& fiber) {
    std::string logged;
    do {
        if (groups_.is_stopped()) return;
        log_.repair(fiber);
        Result<void> done = load(fiber);
        if (done.ok() && !groups_.is_stopped() && log_.needs_compaction())
            done = log_.compact(fiber);
        const std::string reason =
            done.ok() || groups_.is_stopped() ? "" : done.error().to_string();
        if (std::exchange(logged, reason) != reason && !reason.empty())
            env_.log.warn("kafka_offsets_delayed", {{"reason", reason}});
    } while (env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, LOG_CARE_INTERVAL)).ok());
}

}  // namespace mortar::kafka
