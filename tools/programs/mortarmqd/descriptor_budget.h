// descriptor_budget: divides the process's descriptor limit, so that no user of descriptors can starve another.
// Shape:    a reserve covers the worst case of everything that has a fixed bound: listeners, the admin port, peers and refused
//           clients. Clients get three quarters of the rest, up to their maximum, and storage gets what remains.
// Errors:   LIMIT_REACHED when the limit is too low to work; the detail names the lowest one that does.
// Suspends: nothing.
#pragma once

#include <cstddef>

#include "core/base/result.h"
#include "core/node/config.h"
#include "io-real/real_env.h"

namespace mortar {

// Limits env's disk to the share of storage, and returns the maximum of client connections. Call it before any file is opened.
Result<std::size_t> budget_descriptors(RealEnv& env, const Config& config);

}  // namespace mortar
