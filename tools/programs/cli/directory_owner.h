// For commands that write to a broker's data directory.
#pragma once

#include <string>

namespace mortar::cli {

// Files that root made would lock out the broker's own user, so root goes on as the directory's owner. False if that fails.
bool become_owner_of(const std::string& directory);

}  // namespace mortar::cli
