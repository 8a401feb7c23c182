// Prints a whole data directory, each record once, and checks its files against each other.
#pragma once

#include <string>

#include "tools/programs/dump/verdict.h"

namespace mortar::dump {

// path: a file, a data directory, or topics, topics/T or topics/T/P in one.
Dumped dump_file_or_directory(const std::string& path);

}  // namespace mortar::dump
