// low_disks: a period in which every broker is below its free space watermark. PUBs and dead letters are refused, while the
// ledger and the metadata are still written, so consumers go on.
#pragma once

#include "io-sim/world.h"
#include "sim/base/params.h"

namespace mortar::sim {

// Does nothing unless the period fits twice into the time with faults.
void schedule_low_disks(SimWorld& world, const Params& params, MonoTime faults_end);

}  // namespace mortar::sim
