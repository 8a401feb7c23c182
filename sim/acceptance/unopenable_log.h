// Beyond the fault budget: nodes cannot open one log, although their disks work.
#pragma once

#include "sim/acceptance/acceptance.h"

namespace mortar::sim {

// Other topics keep serving, and the log returns whole. The cluster is healthy before and after.
Result<void> expect_unopenable_log_stays_local(Site& site);

}  // namespace mortar::sim
