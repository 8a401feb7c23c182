// Calm periods in a fault schedule. A dozen fault families at once can keep a cluster from serving for a whole run, and a run
// without acknowledged messages has nothing to lose.
// Invariant: only the faults that touch a calm period change, and none gets longer.
#pragma once

#include <vector>

#include "core/env/rng.h"
#include "nemesis/fault.h"

namespace mortar::sim {

struct CalmPeriod {
    MonoTime begin;
    MonoTime end;
};

// One in each half minute between begin and end, always with faults after it. None if that span is short.
std::vector<CalmPeriod> draw_calm_periods(MonoTime begin, MonoTime end, Rng& rng);

// Drops the faults that would start in the period, and ends those that are under way when it begins.
void keep_calm(std::vector<Fault>& schedule, CalmPeriod period);

}  // namespace mortar::sim
