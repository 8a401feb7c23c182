// How a leader raises the cluster's storage format.
// Errors:   those of prepare and of MetadataLog::propose.
// Suspends: both.
// Durable:  after OK from raise_format, the cluster has committed the target format or a later one.
#pragma once

#include <cstdint>
#include <functional>

#include "core/meta/metadata_log.h"

namespace mortar {

// Converts this node's data directory to a format. UPGRADE_REQUIRED, and no change, unless every node can store it.
using PrepareFormat = std::function<Result<void>(Fiber&, std::uint16_t format)>;

// Commits one mutation for each step. It takes no step unless every node can store the target.
Result<void> raise_format(Fiber& fiber, MetadataLog& metadata, std::uint16_t target,
                          const PrepareFormat& prepare);

// For a cluster without metadata. If a node cannot store the wanted format, it takes the newest that all can, and returns why.
Result<void> set_initial_format(Fiber& fiber, MetadataLog& metadata, std::uint16_t wanted,
                                const PrepareFormat& prepare);

}  // namespace mortar
