// Rebuilds the catalog from the files in metadata/, to tell a deleted log from a lost one.
#pragma once

#include <string>
#include <vector>

#include "core/meta/catalog.h"

namespace mortar::dump {

// The newest intact snapshot and the intact mutations that follow it, committed or not. Reports nothing.
Catalog read_catalog(const std::string& directory, const std::vector<std::string>& names);

}  // namespace mortar::dump
