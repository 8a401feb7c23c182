// Prints one file of any kind. A new format adds a row to DUMPERS and keeps its parsing in core.
#pragma once

#include <string>

#include "tools/programs/dump/verdict.h"

namespace mortar::dump {

Dumped dump_file(const std::string& path);

}  // namespace mortar::dump
