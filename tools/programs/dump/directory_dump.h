// Prints a whole data directory, each record once, and checks its files against each other.
#pragma once

#include <string>

#include "tools/programs/dump/verdict.h"

namespace mortar::dump {

bool is_data_directory(const std::string& path);
Dumped dump_directory(const std::string& path);

}  // namespace mortar::dump
