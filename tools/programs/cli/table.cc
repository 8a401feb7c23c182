#include "tools/programs/cli/table.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <vector>

#include "core/base/quantity.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

bool is_set(const char* name) {
    const char* value = std::getenv(name);
    return value != nullptr && *value != '\0';
}

// Bold when the standard output is a terminal that can, and NO_COLOR is not set.
std::string emphasized(std::string_view text) {
    const bool can = isatty(STDOUT_FILENO) == 1 && is_set("TERM") &&
                     std::string_view(std::getenv("TERM")) != "dumb";
    if (!can || is_set("NO_COLOR")) return std::string(text);
    return fmt::format("\x1b[1m{}\x1b[0m", text);
}
}  // namespace

bool is_for_person(const GlobalOptions& options) {
    return !options.json && isatty(STDOUT_FILENO) == 1;
}

std::string as_column(const ordered_json& value) {
    if (value.is_null()) return "-";
    return value.is_string() ? value.get<std::string>() : value.dump();
}

ordered_json size_column(const ordered_json& bytes) {
    if (!bytes.is_number_unsigned()) return nullptr;
    return rounded_size_text(bytes.get<std::uint64_t>());
}

std::vector<std::string> aligned_lines(const Columns& columns, const ordered_json& rows) {
    std::vector<std::string> lines(rows.size() + 1);
    for (std::size_t i = 0; i < columns.size(); ++i) {
        std::vector<std::string> cells = {columns[i]};
        std::size_t width = cells.front().size();
        bool is_numeric = false;
        for (const ordered_json& row : rows) {
            const ordered_json& value = row.at(columns[i]);
            is_numeric = is_numeric || value.is_number();
            cells.push_back(displayable(as_column(value)));
            width = std::max(width, display_width(cells.back()));
        }
        const bool is_last = i + 1 == columns.size();
        for (std::size_t line = 0; line < lines.size(); ++line) {
            const std::size_t padding = width - display_width(cells[line]);
            lines[line].append(is_numeric ? padding : 0, ' ').append(cells[line]);
            if (!is_last) lines[line].append((is_numeric ? 0 : padding) + 2, ' ');
        }
    }
    lines.front() = emphasized(lines.front());
    return lines;
}

void print_table(const GlobalOptions& options, const Columns& columns, const ordered_json& rows) {
    if (options.json) return fmt::print("{}", json_line(rows));
    if (is_for_person(options)) {
        const std::vector<std::string> lines =
            rows.is_object() ? aligned_lines(columns, ordered_json::array({rows}))
                             : aligned_lines(columns, rows);
        return fmt::print("{}\n", fmt::join(lines, "\n"));
    }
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
