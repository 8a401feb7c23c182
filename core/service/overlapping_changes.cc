#include "core/service/overlapping_changes.h"

#include "core/fiber/group.h"

namespace mortar {
namespace {

constexpr Duration QUICK_CHANGE_TIME_MAX = seconds(1);

}  // namespace

void overlap_changes(Fiber& fiber, Env& env, const std::function<bool()>& has_next,
                     const std::function<bool(Fiber&)>& run_next) {
    Group helpers(env.scheduler);
    const std::function<void(Fiber&)> work = [&](Fiber& own) {
        for (; has_next(); env.scheduler.yield_if_due(own)) {
            const MonoTime began_at = env.clock.now();
            const bool has_committed = run_next(own);
            if (env.clock.now() - began_at > QUICK_CHANGE_TIME_MAX) {
                if (&own != &fiber) return;
            } else if (has_committed && has_next() && !fiber.is_cancelled() &&
                       helpers.size() + 1 < OVERLAPPING_CHANGE_COUNT_MAX &&
                       env.scheduler.has_room(1)) {
                helpers.spawn("metadata.change", work);
            }
        }
    };
    work(fiber);
    if (!helpers.join(fiber).ok()) helpers.cancel_and_join(fiber);
}

void overlap_changes(Fiber& fiber, Env& env, std::size_t count,
                     const std::function<bool(Fiber&, std::size_t index)>& run) {
    std::size_t next = 0;
    overlap_changes(
        fiber, env, [&] { return next < count; }, [&](Fiber& own) { return run(own, next++); });
}

}  // namespace mortar
