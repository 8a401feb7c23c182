// Rows of CSV or TSV as spreadsheets save them: RFC 4180 with any separator, and LF, CRLF or CR after a row.
// A cell that begins with a double quote can hold separators, line breaks and doubled quotes.
// Errors: INVALID_ARGUMENT names the cause.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.h"

namespace mortar::cli {

struct CsvOptions {
    std::string separator;  // empty: a comma, unless the first row suggests another
    bool skips_header = false;

    std::string_view used_separator() const;
};

// Cuts one file into rows as its bytes arrive.
class CsvSplitter {
  public:
    explicit CsvSplitter(CsvOptions options) : options_(std::move(options)) {}

    // Moves the complete rows from `text` to `rows`, as written but without their line ends. A row
    // that holds no data (blank cells, the header, Excel's sep= line) is added as an empty string.
    Result<void> split(std::string& text, bool is_end, std::vector<std::string>& rows);

  private:
    Result<bool> is_data(std::string_view row, bool has_content);
    void warn_of_title(const std::vector<std::string_view>& cells);

    CsvOptions options_;
    std::uint64_t row_count_ = 0;
    // The row that was skipped as the header, if only its first cell is filled; 0 after the warning.
    std::uint64_t title_row_ = 0;
    bool has_seen_content_ = false;
    bool follows_return_ = false;
};

// Of a row from CsvSplitter: the cells as written.
std::vector<std::string_view> csv_cells(std::string_view row, std::string_view separator);
std::string unquoted_cell(std::string_view cell);

}  // namespace mortar::cli
