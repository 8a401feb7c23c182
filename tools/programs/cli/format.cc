#include "tools/programs/cli/format.h"

#include <fmt/format.h>

#include <algorithm>

#include "tools/programs/cli/text.h"
#include "tools/programs/cli/times.h"

namespace mortar::cli {

namespace {
constexpr std::string_view FIELDS = "tpsoakvdhTU";

// On one line, and reversibly.
std::string headers_text(const std::vector<wire::Header>& headers) {
    std::string out;
    const auto append = [&out](const std::string& bytes, std::string_view separators) {
        for (const char c : escaped(bytes)) {
            const bool is_separator = separators.find(c) != std::string_view::npos;
            out += is_separator ? fmt::format("\\x{:02x}", int{c}) : std::string(1, c);
        }
    };
    for (const wire::Header& header : headers) {
        if (&header != &headers.front()) out += ',';
        append(header.name, ",=");
        out += '=';
        append(header.value, ",");
    }
    return out;
}
}  // namespace

void Format::add_text(char c) {
    if (pieces_.empty() || pieces_.back().field != 0) pieces_.emplace_back();
    pieces_.back().text.push_back(c);
}

Result<Format> Format::parse(std::string_view text, bool is_for_terminal) {
    constexpr std::string_view ESCAPES = "nt0\\";
    constexpr std::string_view ESCAPED("\n\t\0\\", ESCAPES.size());
    Format format;
    format.is_for_terminal_ = is_for_terminal;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (c != '%' && c != '\\') {
            format.add_text(c);
            continue;
        }
        if (++i == text.size()) {
            return make_error(
                ErrorCode::INVALID_ARGUMENT,
                fmt::format("--format: nothing follows the last {}; known: {}", c, FORMAT_HELP));
        }
        const char next = text[i];
        const std::size_t escape = c == '\\' ? ESCAPES.find(next) : std::string_view::npos;
        if (escape != std::string_view::npos) {
            format.add_text(ESCAPED[escape]);
        } else if (c == '%' && next == '%') {
            format.add_text('%');
        } else if (const std::size_t end = text.find('}', i);
                   c == '%' && next == '{' && end != std::string_view::npos && end > i + 1) {
            format.pieces_.push_back({next, std::string(text.substr(i + 1, end - i - 1))});
            i = end;
        } else if (c == '%' && FIELDS.find(next) != std::string_view::npos) {
            format.pieces_.push_back({next, {}});
        } else {
            return make_error(
                ErrorCode::INVALID_ARGUMENT,
                fmt::format("--format: {}{} is unknown; known: {}", c, next, FORMAT_HELP));
        }
    }
    return format;
}

void Format::append_field(std::string& out, std::string_view bytes) const {
    if (is_for_terminal_) {
        out.append(displayable(bytes));
    } else {
        out.append(bytes);
    }
}

void Format::append(std::string& out, const std::string& topic,
                    const client::Message& message) const {
    const std::uint64_t time = message.timestamp_unix_ms;
    for (const Piece& piece : pieces_) {
        switch (piece.field) {
            case 0:
                out.append(piece.text);
                break;
            case 't':
                append_field(out, topic);
                break;
            case 'p':
                out.append(std::to_string(message.partition.value));
                break;
            case 's':
                out.append(std::to_string(message.sequence.value));
                break;
            case 'o':
                out.append(std::to_string(message.sequence.value - 1));
                break;
            case 'a':
                out.append(message.attempt == 0 ? "-" : std::to_string(message.attempt));
                break;
            case 'k':
                append_field(out, message.key);
                break;
            case 'v':
                if (is_for_terminal_) {
                    out.append(displayable_lines(message.value));
                } else {
                    out.append(message.value);
                }
                break;
            case 'd':
                out.push_back(message.is_tombstone ? '1' : '0');
                break;
            case 'h':
                append_field(out, headers_text(message.headers));
                break;
            case '{': {
                const auto header =
                    std::ranges::find(message.headers.rbegin(), message.headers.rend(), piece.text,
                                      &wire::Header::name);
                if (header != message.headers.rend()) append_field(out, header->value);
                break;
            }
            case 'T':
                out.append(time == 0 ? "-" : utc_text(time));
                break;
            case 'U':
                out.append(time == 0 ? "-" : std::to_string(time));
                break;
            default:
                MORTAR_ASSERT(false);
        }
    }
}

}  // namespace mortar::cli
