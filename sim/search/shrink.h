// shrink: what a run could do without. Pure: it proposes smaller runs, others find out whether they still fail.
// Shape:     take_apart() turns a run into data: all parameters pinned, the schedule of faults as its script. Shrinker::propose()
//            then takes away at random, now a little and now nearly everything. Most tries do not fail and take all the steps
//            that they may, so of a large run most get a small part of its steps: each size has the same time.
// Invariant: what it proposes could have been drawn, or is gentler: no fault earlier than a nemesis plans one, no two faults of
//            one family on one node at a time, no family that one broker alone cannot bear.
// Source:    design 6 (results).
#pragma once

#include <cstdint>
#include <vector>

#include "core/env/rng.h"
#include "sim/run/run.h"

namespace mortar::sim {

// The same run, step for step: parameters and schedule stand in the options.
RunOptions take_apart(const RunOptions& options, const std::vector<Fault>& schedule);

std::uint64_t client_count(const RunOptions& taken_apart);
// Parameters that are not at the plainest value.
std::uint64_t odd_parameters(const RunOptions& taken_apart);

class Shrinker {
  public:
    explicit Shrinker(std::uint64_t seed);
    // failed_at: when the run in hand breaks its promise, after so many steps. Nothing later matters.
    RunOptions propose(const RunOptions& taken_apart, MonoTime failed_at, std::uint64_t steps);

  private:
    RunOptions propose_for_handler(RunOptions next, MonoTime failed_at, std::uint64_t steps);
    void change_parameters(RunOptions& options);
    void change_duration(RunOptions& options, MonoTime failed_at);
    void hurry(std::vector<Fault>& faults, MonoTime failed_at, std::int64_t times);
    void thin_out(std::vector<Fault>& faults);
    void move(std::vector<Fault>& faults);
    void shorten(std::vector<Fault>& faults);
    Fault draw_plain_fault(MonoTime failed_at, std::uint64_t nodes);

    Rng rng_;
};

}  // namespace mortar::sim
