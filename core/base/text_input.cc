#include "core/base/text_input.h"

#include <algorithm>
#include <array>
#include <string>

namespace mortar {
namespace {
using namespace std::string_view_literals;

constexpr std::string_view UTF8_BOM = "\xEF\xBB\xBF";

struct WideEncoding {
    std::string_view name;
    std::string_view bom;
    std::size_t low_byte;  // its position in a code unit, which is as long as the mark
};

// UTF-32 comes first, because its little-endian mark begins with that of UTF-16.
constexpr auto WIDE_ENCODINGS = std::to_array<WideEncoding>({{"UTF-32", "\xFF\xFE\0\0"sv, 0},
                                                             {"UTF-32", "\0\0\xFE\xFF"sv, 3},
                                                             {"UTF-16", "\xFF\xFE"sv, 0},
                                                             {"UTF-16", "\xFE\xFF"sv, 1}});

constexpr auto BLANK_SEQUENCES = std::to_array<std::string_view>(
    {" ", "\t", "\r", "\n", "\v", "\f", "\xC2\xA0", "\xE2\x80\x8B", "\xE2\x80\xAF", UTF8_BOM});

// Without a mark, wide text is recognized by its first code units being mostly ASCII characters.
bool looks_like(const WideEncoding& encoding, std::string_view bytes) {
    constexpr std::size_t UNITS_MIN = 2;
    constexpr std::size_t UNITS_MAX = 64;
    const std::size_t width = encoding.bom.size();
    const std::size_t units = std::min(bytes.size() / width, UNITS_MAX);
    std::size_t ascii_units = 0;
    for (std::size_t i = 0; i < units; ++i) {
        const std::string_view unit = bytes.substr(i * width, width);
        const auto zeros = static_cast<std::size_t>(std::ranges::count(unit, '\0'));
        if (zeros == width) return false;
        const char low = unit[encoding.low_byte];
        const bool is_text =
            (low >= ' ' && low <= '~') || low == '\t' || low == '\r' || low == '\n';
        if (is_text && zeros == width - 1) ++ascii_units;
    }
    return units >= UNITS_MIN && ascii_units * 4 >= units * 3;
}

Error wrong_encoding(const WideEncoding& encoding) {
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      "the text is " + std::string(encoding.name) + "; save it as UTF-8");
}
}  // namespace

Result<std::string_view> decode_text(std::string_view bytes) {
    if (bytes.starts_with(UTF8_BOM)) return bytes.substr(UTF8_BOM.size());
    for (const WideEncoding& encoding : WIDE_ENCODINGS) {
        if (bytes.starts_with(encoding.bom)) return wrong_encoding(encoding);
    }
    for (const WideEncoding& encoding : WIDE_ENCODINGS) {
        if (looks_like(encoding, bytes)) return wrong_encoding(encoding);
    }
    return bytes;
}

bool may_be_incomplete_mark(std::string_view start) {
    const auto begins = [start](std::string_view bom) {
        return start.size() < bom.size() && bom.starts_with(start);
    };
    return begins(UTF8_BOM) || std::ranges::any_of(WIDE_ENCODINGS, begins, &WideEncoding::bom);
}

std::string_view without_carriage_return(std::string_view line) {
    if (line.ends_with('\r')) line.remove_suffix(1);
    return line;
}

std::string_view trim_blanks(std::string_view text) {
    for (std::size_t before = 0; before != text.size();) {
        before = text.size();
        for (const std::string_view blank : BLANK_SEQUENCES) {
            if (text.starts_with(blank)) text.remove_prefix(blank.size());
            if (text.ends_with(blank)) text.remove_suffix(blank.size());
        }
    }
    return text;
}

Result<std::vector<TextLine>> nonblank_lines(std::string_view bytes) {
    std::string_view rest = MORTAR_TRY(decode_text(bytes));
    std::vector<TextLine> lines;
    for (std::size_t number = 1; !rest.empty(); ++number) {
        const std::size_t end = std::min(rest.find_first_of("\r\n"), rest.size());
        const std::string_view line = trim_blanks(rest.substr(0, end));
        if (!line.empty()) lines.push_back({number, line});
        rest.remove_prefix(end);
        if (rest.starts_with('\r')) rest.remove_prefix(1);
        if (rest.starts_with('\n')) rest.remove_prefix(1);
    }
    return lines;
}

bool equals_ignoring_case(std::string_view left, std::string_view right) {
    const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; };
    return std::ranges::equal(left, right, {}, lower, lower);
}

}  // namespace mortar
