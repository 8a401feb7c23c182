#include "tools/programs/cli/message_maker.h"

#include <fmt/format.h>

#include <cstdio>

#include "core/base/hash.h"
#include "core/base/text_input.h"
#include "tools/programs/cli/kafka_record.h"
#include "tools/programs/cli/message_json.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {
namespace {

constexpr std::string_view CSV_SEPARATORS = ",;\t|";

// Any other backslash stands for itself, as it did in release 0.1.0.
std::string unescaped_separator(std::string_view text) {
    std::string separator;
    while (!text.empty()) {
        std::byte byte{};
        std::size_t length = 1;
        if (text.starts_with("\\t") || text.starts_with("\\0")) {
            separator += text[1] == 't' ? '\t' : '\0';
            length = 2;
        } else if (text.starts_with("\\x") && from_hex(text.substr(2, 2), {&byte, 1})) {
            separator += static_cast<char>(byte);
            length = 4;
        } else {
            separator += text.front();
        }
        text.remove_prefix(length);
    }
    return separator;
}

// NAME=VALUE, or NAME: VALUE as in HTTP.
Result<wire::Header> parse_header(const std::string& text) {
    const std::size_t at = text.find_first_of("=:");
    if (at == std::string::npos) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          fmt::format("--header '{}' is not NAME=VALUE", text));
    }
    const std::string_view value = std::string_view(text).substr(at + 1);
    return wire::Header{std::string(trim_blanks(std::string_view(text).substr(0, at))),
                        std::string(text[at] == ':' ? trim_blanks(value) : value)};
}

}  // namespace

Result<MessageMaker> MessageMaker::create(const Produce& arguments) {
    MessageMaker maker(arguments);
    if (arguments.makes_tombstones && arguments.key.empty() && arguments.key_separator.empty() &&
        !arguments.is_csv && !arguments.is_json)
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "--tombstone needs keys: add --key-sep, --key, --csv or --from-json");
    maker.separator_ =
        arguments.is_raw ? arguments.key_separator : unescaped_separator(arguments.key_separator);
    if (arguments.is_csv && maker.separator_.find_first_of("\"\r\n") != std::string::npos) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "--key-sep: with --csv it cannot contain a double quote or a line break");
    }
    for (const std::string& text : arguments.headers)
        maker.headers_.push_back(MORTAR_TRY(parse_header(text)));
    const Result<ByteVector> encoded = wire::encode_headers(maker.headers_, 0);
    if (!encoded.ok())
        return make_error(encoded.error().code, "--header: " + encoded.error().detail);
    return maker;
}

LineReader::Mode MessageMaker::reader_mode() const {
    if (arguments_->is_whole_file) return LineReader::Mode::WHOLE_FILE;
    if (arguments_->is_csv) return LineReader::Mode::CSV;
    return arguments_->is_raw ? LineReader::Mode::BYTES : LineReader::Mode::TEXT;
}

const char* MessageMaker::unit() const {
    if (arguments_->is_csv) return "row";
    return arguments_->is_whole_file ? "file" : "line";
}

std::size_t MessageMaker::line_bytes_max() const {
    // A byte takes up to six characters in "value" and two more in "value_hex".
    constexpr std::size_t JSON_LINE_BYTES_MAX = std::size_t{9} * wire::MAX_FRAME_LEN;
    if (arguments_->is_whole_file) return wire::MAX_VALUE_LEN;
    return arguments_->is_json ? JSON_LINE_BYTES_MAX : LineReader::LINE_BYTES_MAX;
}

Result<std::optional<client::Outgoing>> MessageMaker::make(std::string line, std::uint64_t number) {
    std::optional<client::Outgoing> message;
    if (arguments_->is_json) {
        if (trim_blanks(line).empty()) return message;
        JsonMessage parsed = MORTAR_TRY(message_from_json(line));
        if (parsed.has_implied_tombstone) null_value_.add(number);
        if (parsed.has_null_header) null_header_.add(number);
        message = std::move(parsed.message);
    } else if (arguments_->is_csv) {
        if (line.empty()) return message;
        message = split_row(line, number);
    } else {
        if (line.empty()) empty_.add(number);
        if (line.empty() && arguments_->skips_empty) return message;
        message = split(std::move(line), number);
    }
    if (!arguments_->key.empty()) message->key = arguments_->key;
    message->headers.insert(message->headers.end(), headers_.begin(), headers_.end());
    apply_edits_to_kafka_fields(*message);
    if (arguments_->makes_tombstones && !message->key.empty()) message->is_tombstone = true;
    if (!message->value.empty()) message->is_tombstone = false;
    return message;
}

client::Outgoing MessageMaker::split(std::string line, std::uint64_t number) {
    if (reader_mode() == LineReader::Mode::TEXT && line.find('\r') != std::string::npos)
        with_return_.add(number);
    client::Outgoing message;
    if (!separator_.empty()) {
        const std::size_t at = line.find(separator_);
        if (at == std::string::npos) {
            keyless_.add(number);
        } else {
            message.key = line.substr(0, at);
            line.erase(0, at + separator_.size());
        }
    }
    const bool may_be_csv = !arguments_->is_raw && separator_.size() == 1 &&
                            CSV_SEPARATORS.find(separator_) != std::string_view::npos;
    if (may_be_csv && (message.key.starts_with('"') || line.starts_with('"'))) quoted_.add(number);
    message.value = std::move(line);
    return message;
}

client::Outgoing MessageMaker::split_row(std::string_view row, std::uint64_t number) {
    const CsvOptions options = csv_options();
    const std::vector<std::string_view> cells = csv_cells(row, options.used_separator());
    if (!is_utf8(row)) not_utf8_.add(number);
    if (cells.size() > 1 && cells[1].starts_with(' ') && trim_blanks(cells[1]).starts_with('"'))
        late_quote_.add(number);
    client::Outgoing message;
    if (cells.size() == 1) {
        keyless_.add(number);
    } else {
        message.key = unquoted_cell(cells.front());
    }
    if (cells.size() > 2) {
        wide_.add(number);
        message.value = row.substr(cells.front().size() + options.used_separator().size());
    } else {
        message.value = unquoted_cell(cells.back());
    }
    return message;
}

void MessageMaker::print_note(const Tally& tally, std::string_view one, std::string_view many,
                              std::string_view rest) const {
    if (tally.count == 0) return;
    const std::string which = tally.count == 1
                                  ? fmt::format("{} {} {}", unit(), tally.first_line, one)
                                  : fmt::format("{0} {1}s {2}, the first is {1} {3}", tally.count,
                                                unit(), many, tally.first_line);
    print_stderr("{}{}{}\n", which, rest.empty() ? "" : "; ", rest);
}

void MessageMaker::print_notes() const {
    const std::string no_key =
        fmt::format("no separator \"{}\" and got no key",
                    displayable(separator_.empty() ? "," : arguments_->key_separator));
    print_note(keyless_, "has " + no_key, "have " + no_key, "");
    print_note(
        empty_, "is empty", "are empty",
        arguments_->skips_empty ? "empty ones were skipped" : "--skip-empty leaves them out");
    print_note(with_return_, "contains a carriage return", "contain a carriage return",
               "only LF and CRLF end a line");
    print_note(quoted_, "has a quoted cell", "have a quoted cell",
               "the quotes were published too, and any line break in a cell began another message; "
               "--csv reads cells as spreadsheets save them");
    print_note(wide_, "has more than two cells", "have more than two cells",
               "the value is all that follows the first cell, as written");
    print_note(late_quote_, "has a space before a quoted cell", "have a space before a quoted cell",
               "the space and the quotes were published too");
    print_note(null_value_, "has a null value", "have a null value",
               R"(that is a tombstone, and "value":"" is an empty value)");
    print_note(null_header_, "has a header with a null value", "have a header with a null value",
               "it was published as an empty one");
    print_note(not_utf8_, "is not UTF-8", "are not UTF-8",
               "the bytes were published unchanged, so save the file as UTF-8 if it is text");
}

}  // namespace mortar::cli
