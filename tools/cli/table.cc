#include "tools/cli/table.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <vector>

#include "tools/cli/units.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

bool is_set(const char* name) {
    const char* value = std::getenv(name);
    return value != nullptr && *value != '\0';
}
}  // namespace

std::string emphasized(std::string_view text) {
    const bool can = isatty(STDOUT_FILENO) == 1 && is_set("TERM") &&
                     std::string_view(std::getenv("TERM")) != "dumb";
    if (!can || is_set("NO_COLOR")) return std::string(text);
    return fmt::format("\x1b[1m{}\x1b[0m", text);
}

std::string as_column(const ordered_json& value) {
    if (value.is_null()) return "-";
    return value.is_string() ? value.get<std::string>() : value.dump();
}

ordered_json size_column(const ordered_json& bytes) {
    if (!bytes.is_number_unsigned()) return nullptr;
    return rounded_size_text(bytes.get<std::uint64_t>());
}

void print_table(const GlobalOptions& options, const std::vector<const char*>& columns,
                 const ordered_json& rows) {
    if (options.json) {
        fmt::print("{}\n", rows.dump());
        return;
    }
    if (isatty(STDOUT_FILENO) == 1)
        fmt::print("{}\n", emphasized(fmt::format("{}", fmt::join(columns, "\t"))));
    const auto print_row = [&columns](const ordered_json& row) {
        std::vector<std::string> fields;
        for (const char* column : columns)
            fields.push_back(as_column(row.at(column)));
        fmt::print("{}\n", fmt::join(fields, "\t"));
    };
    if (rows.is_object()) return print_row(rows);
    for (const ordered_json& row : rows)
        print_row(row);
}

}  // namespace mortar::cli
