// The rules of a configuration that involve more than one key.
#pragma once

#include "core/node/config.h"

namespace mortar {

// Gives peers and leader_priority their defaults, which follow from other keys.
void fill_peers(Config& config);
// Call after fill_peers. Errors: INVALID_CONFIG.
Result<void> check_across_keys(const Config& config);

}  // namespace mortar
