// Turns a seed file into a frozen seed: one that lists its faults, is clean, and reaches the rare events that it names.
// Errors: NOT_FOUND if no such seed is among those tried. INVALID_ARGUMENT if a run fails, which is a bug to fix first.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "sim/run/seed_file.h"

namespace mortar::sim {

// Tries the file as it is, and then the following seeds with faults drawn anew, up to `tries` in all.
Result<SeedFile> freeze(const SeedFile& file, std::uint64_t tries);

// sim freeze: rewrites each file. Returns the exit code.
int freeze_files(const std::vector<std::string>& paths, std::uint64_t tries);

}  // namespace mortar::sim
