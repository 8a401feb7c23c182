// SimCpu: the processor of a simulated node. It turns the work that a fiber reports (core/base/work.h) into time.
// Shape:  a fiber's run has its effects at once, and leaves the processor busy for its cost. Costs add up, and drain as time passes.
//         While a whole slice is owed, the node runs no fiber and fires no timer.
// Scale:  a simulated broker has far fewer topics and mutations than a real one, so their cost is multiplied by a scale. Records
//         and bytes are as many in one request as in production, and are not scaled.
#pragma once

#include <functional>
#include <string>

#include "core/base/work.h"
#include "core/env/clock.h"

namespace mortar::sim {

// While it lives, work is charged to this counter. Null is for the simulator's own work inside a fiber, such as a checker's.
class WorkScope {
  public:
    explicit WorkScope(WorkCounts* counter) : outer_(set_work_counter(counter)) {}
    ~WorkScope() { set_work_counter(outer_); }
    WorkScope(const WorkScope&) = delete;
    WorkScope& operator=(const WorkScope&) = delete;

  private:
    WorkCounts* outer_;
};

class SimCpu {
  public:
    static constexpr Duration TIME_SLICE = milliseconds(2);
    using OnTurn = std::function<void(const std::string& fiber, Duration cost)>;

    // 0, the default: work takes no time.
    void set_scale(std::int64_t scale) { scale_ = scale; }
    // Called after each run of a fiber that had a cost.
    void set_on_turn(OnTurn on_turn) { on_turn_ = std::move(on_turn); }

    WorkCounts* counter() { return scale_ == 0 ? nullptr : &counts_; }
    // Of the running fiber, since it was resumed.
    Duration cost() const;
    void charge(const std::string& fiber, MonoTime now);
    MonoTime busy_until() const { return busy_until_; }
    void reset();

  private:
    std::int64_t scale_ = 0;
    WorkCounts counts_;
    MonoTime busy_until_;
    OnTurn on_turn_;
};

}  // namespace mortar::sim
