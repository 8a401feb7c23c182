// table: rows under fixed columns, as the commands that list things print them: for programs tab-separated and without headings,
//        on a terminal with them, or as JSON.
// Source: contract 6.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "tools/cli/cli.h"

namespace mortar::cli {

// rows: an array of objects, or one object. JSON has all their members, else the columns alone; null is a - there.
void print_table(const GlobalOptions& options, const std::vector<const char*>& columns,
                 const nlohmann::ordered_json& rows);

// One field of such a row.
std::string as_column(const nlohmann::ordered_json& value);

// A number of bytes, rounded for reading; null stays null.
nlohmann::ordered_json size_column(const nlohmann::ordered_json& bytes);

// Bold when the standard output is a terminal that can, and NO_COLOR is not set.
std::string emphasized(std::string_view text);

}  // namespace mortar::cli
