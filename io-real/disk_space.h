// disk_space: the free space of a data directory whose topics/ may be a mount point or a link to another file system.
// Errors:   those of statvfs(2). NOT_FOUND also when topics is a link to nothing: its volume is missing.
// Suspends: nothing; data_directory_space blocks.
#pragma once

#include <string>

#include "core/env/disk.h"

namespace mortar {

// If either is low on space by the broker's rule (is_space_low), the result is.
DiskSpace closer_to_full(const DiskSpace& one, const DiskSpace& other);

Result<DiskSpace> data_directory_space(const std::string& root);

}  // namespace mortar
