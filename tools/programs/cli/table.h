// table: rows under fixed columns, as the commands that list things print them: for programs tab-separated and without headings,
//        on a terminal aligned and with them, or as JSON.
// Source: contract 6.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "tools/programs/cli/cli.h"

namespace mortar::cli {

using Columns = std::vector<const char*>;

// True if the output is for a person: a terminal, without --json.
bool is_for_person(const GlobalOptions& options);

// rows: an array of objects, or one object. JSON has all their members, else the columns alone; null is a - there.
void print_table(const GlobalOptions& options, const Columns& columns,
                 const nlohmann::ordered_json& rows);

// The headings, then one line for each row of the array. Numbers are aligned to the right.
std::vector<std::string> aligned_lines(const Columns& columns, const nlohmann::ordered_json& rows);

// One field of such a row.
std::string as_column(const nlohmann::ordered_json& value);

// A number of bytes, rounded for reading; null stays null.
nlohmann::ordered_json size_column(const nlohmann::ordered_json& bytes);

}  // namespace mortar::cli
