#include "tools/cli/message_maker.h"

#include <fmt/format.h>

#include <cstdio>

#include "core/base/hash.h"
#include "core/base/text_input.h"
#include "tools/cli/message_json.h"
#include "tools/cli/text.h"

namespace mortar::cli {
namespace {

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
    maker.separator_ =
        arguments.is_raw ? arguments.key_separator : unescaped_separator(arguments.key_separator);
    for (const std::string& text : arguments.headers)
        maker.headers_.push_back(MORTAR_TRY(parse_header(text)));
    const Result<ByteVector> encoded = wire::encode_headers(maker.headers_, 0);
    if (!encoded.ok())
        return make_error(encoded.error().code, "--header: " + encoded.error().detail);
    return maker;
}

LineReader::Mode MessageMaker::reader_mode() const {
    if (arguments_->is_whole_file) return LineReader::Mode::WHOLE_FILE;
    return arguments_->is_raw ? LineReader::Mode::BYTES : LineReader::Mode::TEXT;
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
        message = MORTAR_TRY(message_from_json(line));
    } else {
        if (line.empty()) empty_.add(number);
        if (line.empty() && arguments_->skips_empty) return message;
        message = split(std::move(line), number);
    }
    if (!arguments_->key.empty()) message->key = arguments_->key;
    message->headers.insert(message->headers.end(), headers_.begin(), headers_.end());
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
    message.value = std::move(line);
    return message;
}

void MessageMaker::print_notes() const {
    if (keyless_.count > 0) {
        fmt::print(stderr,
                   "{} lines have no separator \"{}\" and got no key, the first is line {}\n",
                   keyless_.count, displayable(arguments_->key_separator), keyless_.first_line);
    }
    if (empty_.count > 0) {
        fmt::print(stderr, "{0} {1}s are empty, the first is {1} {2}; {3}\n", empty_.count,
                   arguments_->is_whole_file ? "file" : "line", empty_.first_line,
                   arguments_->skips_empty ? "they were skipped" : "--skip-empty leaves them out");
    }
    if (with_return_.count > 0) {
        fmt::print(stderr,
                   "{} lines contain a carriage return, the first is line {}; only LF and CRLF "
                   "end a line\n",
                   with_return_.count, with_return_.first_line);
    }
}

}  // namespace mortar::cli
