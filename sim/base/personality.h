// personality: what kind of disks and network a run has, when all is well.
// Shape:    an even run has the disks and the network that were drawn or pinned, without what they rarely do: hiccups,
//           retransmissions, writes and reads in pieces.
// Source:   design 6 (swarm).
#pragma once

#include "io-sim/sim_disk.h"
#include "io-sim/sim_net.h"
#include "sim/base/params.h"

namespace mortar::sim {

// One draw from rng, whatever is pinned.
DiskSpeed disk_speed(const Params& params, Rng& rng);
NetSpeed net_speed(const Params& params);

}  // namespace mortar::sim
