#include "tools/cli/format.h"

#include <fmt/format.h>

#include <algorithm>

#include "tools/cli/text.h"
#include "tools/cli/times.h"

namespace mortar::cli {

namespace {
constexpr std::string_view FIELDS = "tpsakvhTU";

// On one line, and reversibly.
void append_headers(std::string& out, const std::vector<wire::Header>& headers) {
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
}
}  // namespace

void Format::add_text(char c) {
    if (pieces_.empty() || pieces_.back().field != 0) pieces_.emplace_back();
    pieces_.back().text.push_back(c);
}

Result<Format> Format::parse(std::string_view text) {
    constexpr std::string_view ESCAPES = "nt0\\";
    constexpr std::string_view ESCAPED("\n\t\0\\", ESCAPES.size());
    Format format;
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

void Format::append(std::string& out, const std::string& topic,
                    const client::Message& message) const {
    const std::uint64_t time = message.timestamp_unix_ms;
    for (const Piece& piece : pieces_) {
        switch (piece.field) {
            case 0:
                out.append(piece.text);
                break;
            case 't':
                out.append(topic);
                break;
            case 'p':
                out.append(std::to_string(message.partition.value));
                break;
            case 's':
                out.append(std::to_string(message.sequence.value));
                break;
            case 'a':
                out.append(message.attempt == 0 ? "-" : std::to_string(message.attempt));
                break;
            case 'k':
                out.append(message.key);
                break;
            case 'v':
                out.append(message.value);
                break;
            case 'h':
                append_headers(out, message.headers);
                break;
            case '{': {
                const auto header =
                    std::ranges::find(message.headers.rbegin(), message.headers.rend(), piece.text,
                                      &wire::Header::name);
                if (header != message.headers.rend()) out.append(header->value);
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
