#include "tools/programs/cli/csv.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text_input.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {
namespace {

constexpr std::string_view CSV_ROW_ENDS = "\r\n";

Error bad_row(std::uint64_t number, std::string_view why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, fmt::format("row {}: {}", number, why));
}

// Just after the quote that closes the cell at `begin`; npos if there is none.
std::size_t quoted_cell_end(std::string_view text, std::size_t begin) {
    std::size_t quote = text.find('"', begin + 1);
    while (quote != text.npos && text.substr(quote + 1).starts_with('"'))
        quote = text.find('"', quote + 2);
    return quote == text.npos ? quote : quote + 1;
}

bool is_filled_cell(std::string_view cell) {
    return !trim_blanks(cell).empty() && cell != "\"\"";
}

bool looks_like_title(const std::vector<std::string_view>& cells) {
    return std::none_of(cells.begin() + 1, cells.end(), is_filled_cell);
}

struct ScannedRow {
    std::vector<std::string_view> cells;
    // Of the line end, of unexpected text after a quoted cell, or the size of the text. npos in an open quote.
    std::size_t end = 0;
};

ScannedRow scan_row(std::string_view text, std::string_view separator) {
    ScannedRow row;
    const auto ends_cell = [&](std::size_t at) {
        return at == text.size() || text[at] == '\r' || text[at] == '\n' ||
               (text[at] == separator.front() && text.substr(at).starts_with(separator));
    };
    for (std::size_t begin = 0;; begin = row.end + separator.size()) {
        if (text.substr(begin).starts_with('"')) {
            row.end = quoted_cell_end(text, begin);
            if (row.end == text.npos) return row;
        } else {
            for (row.end = begin; !ends_cell(row.end);)
                ++row.end;
        }
        row.cells.push_back(text.substr(begin, row.end - begin));
        if (!text.substr(row.end).starts_with(separator)) return row;
    }
}

}  // namespace

std::string_view CsvOptions::used_separator() const {
    return separator.empty() ? std::string_view(",") : separator;
}

Result<void> CsvSplitter::split(std::string& text, bool is_end, std::vector<std::string>& rows) {
    const std::string_view separator = options_.used_separator();
    std::string_view rest = text;
    while (!rest.empty()) {
        if (std::exchange(follows_return_, false) && rest.starts_with('\n')) {
            rest.remove_prefix(1);
            continue;
        }
        const ScannedRow row = scan_row(rest, separator);
        if (row.end == rest.npos && is_end)
            return bad_row(row_count_ + 1, "a quoted cell has no closing quote");
        if (row.end == rest.npos || (!is_end && separator.starts_with(rest.substr(row.end)))) break;
        if (row.end < rest.size() && CSV_ROW_ENDS.find(rest[row.end]) == rest.npos) {
            return bad_row(
                row_count_ + 1,
                "a quoted cell is not followed by the separator; set that with --key-sep "
                "(such as ';' or '\\t'), and write a quote inside a cell twice");
        }
        ++row_count_;
        const std::string_view written = rest.substr(0, row.end);
        const bool has_content = std::ranges::any_of(row.cells, is_filled_cell);
        const bool is_kept = MORTAR_TRY(is_data(written, has_content));
        if (is_kept && title_row_ != 0) warn_of_title(row.cells);
        rows.emplace_back(is_kept ? written : std::string_view());
        follows_return_ = rest.substr(row.end).starts_with('\r');
        rest.remove_prefix(std::min(row.end + 1, rest.size()));
    }
    text.erase(0, text.size() - rest.size());
    return {};
}

Result<bool> CsvSplitter::is_data(std::string_view row, bool has_content) {
    if (!has_content || has_seen_content_) return has_content;
    const std::string_view separator = options_.used_separator();
    if (row.starts_with("sep=") && row.substr(4) == separator) return false;
    has_seen_content_ = true;
    for (const std::string_view cell : csv_cells(row, separator)) {
        const std::size_t other = cell.starts_with('"') ? cell.npos : cell.find_first_of(";\t");
        if (other == cell.npos || !options_.separator.empty()) continue;
        return bad_row(row_count_,
                       fmt::format("the separator may be a {}: give --key-sep '{}', or --key-sep ,",
                                   cell[other] == ';' ? "semicolon" : "tab",
                                   cell[other] == ';' ? ";" : "\\t"));
    }
    if (options_.skips_header && looks_like_title(csv_cells(row, separator)))
        title_row_ = row_count_;
    return !options_.skips_header;
}

void CsvSplitter::warn_of_title(const std::vector<std::string_view>& cells) {
    if (looks_like_title(cells)) return;
    print_stderr(
        "warning: --skip-header left out row {}, which looks like a title; row {} may be the "
        "header, and is published\n",
        std::exchange(title_row_, 0), row_count_);
}

std::vector<std::string_view> csv_cells(std::string_view row, std::string_view separator) {
    ScannedRow scanned = scan_row(row, separator);
    MORTAR_ASSERT(scanned.end == row.size());
    return std::move(scanned.cells);
}

std::string unquoted_cell(std::string_view cell) {
    if (!cell.starts_with('"')) return std::string(cell);
    std::string text;
    for (std::size_t at = 1; at + 1 < cell.size(); ++at) {
        text += cell[at];
        if (cell[at] == '"') ++at;
    }
    return text;
}

}  // namespace mortar::cli
