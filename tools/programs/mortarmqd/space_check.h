// Finds out before a start whether the disk has room for messages.
// Errors: NO_SPACE, with the cause and the remedy.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/result.h"

namespace mortar {

// What --dev and --test leave free. A share of a developer's disk could be more than is ever free there.
inline constexpr std::uint64_t DEV_RESERVE_BYTES = 128U << 20;

// Returns a warning if producers will be refused, or else an empty text. It fails only for a new directory of --dev or --test:
// any other node must start, because it may hold the data whose deletion frees the disk.
Result<std::string> check_free_space(const std::string& data_dir, bool is_dev);

}  // namespace mortar
