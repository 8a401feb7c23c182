#include "core/base/quantity.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

#include "core/base/text_input.h"

namespace mortar {
namespace {
__extension__ using WideCount = unsigned __int128;

struct QuantityUnit {
    std::uint64_t factor = 1;
    std::array<std::string_view, 5> names;  // the first is printed
};

// Largest first.
constexpr auto DURATION_UNITS =
    std::to_array<QuantityUnit>({{604'800'000, {"w", "week", "weeks"}},
                                 {86'400'000, {"d", "day", "days"}},
                                 {3'600'000, {"h", "hr", "hrs", "hour", "hours"}},
                                 {60'000, {"m", "min", "mins", "minute", "minutes"}},
                                 {1000, {"s", "sec", "secs", "second", "seconds"}},
                                 {1, {"ms", "msec", "millis", "millisecond", "milliseconds"}}});
constexpr auto BYTE_UNITS = std::to_array<QuantityUnit>({{1ULL << 40, {"TiB", "Ti", "T"}},
                                                         {1'000'000'000'000, {"TB"}},
                                                         {1ULL << 30, {"GiB", "Gi", "G"}},
                                                         {1'000'000'000, {"GB"}},
                                                         {1ULL << 20, {"MiB", "Mi", "M"}},
                                                         {1'000'000, {"MB"}},
                                                         {1ULL << 10, {"KiB", "Ki", "K"}},
                                                         {1000, {"KB"}},
                                                         {1, {"B", "byte", "bytes"}}});
constexpr std::uint64_t QUANTITY_MAX = INT64_MAX;
constexpr std::string_view DURATION_FORM =
    "is not a duration: write a positive number with ms, s, m, h or d, such as 30s or 7d";
constexpr std::string_view SIZE_FORM =
    "is not a size: write a positive number with B, KiB, MiB, GiB, TiB, KB, MB, GB or TB, such as "
    "10GiB";

Error bad_quantity(std::string_view text, std::string_view why) {
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      "'" + std::string(text) + "' " + std::string(why));
}

// A comma is a decimal mark in some countries and groups thousands in others.
Result<void> refuse_comma(std::string_view text) {
    if (text.find(',') == text.npos) return {};
    return bad_quantity(text, "has a comma: write 1000 for a thousand and 1.5 for a fraction");
}

// A number and its unit: digits / scale of `unit`.
struct QuantityTerm {
    WideCount digits = 0;
    WideCount scale = 1;
    std::string_view unit;
};

// Takes one term off `rest`. False if it does not begin with a number.
bool take_term(std::string_view& rest, QuantityTerm& term) {
    // Beyond these bounds a number is too large or too exact, and products could overflow.
    constexpr WideCount DIGITS_MAX = WideCount{1} << 86;
    constexpr WideCount SCALE_MAX = 1'000'000;
    const auto is_digit = [&rest](std::size_t i) {
        return i < rest.size() && rest[i] >= '0' && rest[i] <= '9';
    };
    bool is_fraction = false;
    std::size_t at = 0;
    for (; at < rest.size(); ++at) {
        if (is_digit(at)) {
            if (term.scale == SCALE_MAX) return false;
            term.digits =
                std::min(term.digits * 10 + static_cast<unsigned>(rest[at] - '0'), DIGITS_MAX);
            if (is_fraction) term.scale *= 10;
        } else if (rest[at] == '.' && !is_fraction && is_digit(at + 1)) {
            is_fraction = true;
        } else if (rest[at] != '_' || at == 0 || !is_digit(at + 1)) {
            break;
        }
    }
    if (at == 0) return false;
    rest.remove_prefix(at);
    const std::size_t end = std::min(rest.find_first_of("0123456789."), rest.size());
    term.unit = trim_blanks(rest.substr(0, end));
    rest.remove_prefix(end);
    return true;
}

// 0 for an unknown name.
std::uint64_t unit_factor(std::span<const QuantityUnit> units, std::string_view name) {
    for (const QuantityUnit& unit : units) {
        for (const std::string_view known : unit.names) {
            if (!known.empty() && equals_ignoring_case(known, name)) return unit.factor;
        }
    }
    return 0;
}

std::string_view without_plus_sign(std::string_view text) {
    text = trim_blanks(text);
    if (text.starts_with('+')) text.remove_prefix(1);
    return text;
}

Result<std::uint64_t> as_limit(std::string_view text, Result<std::uint64_t> parsed) {
    if (equals_ignoring_case(trim_blanks(text), "none")) return std::uint64_t{0};
    if (parsed.ok() && *parsed > 0) return parsed;
    if (parsed.ok()) return bad_quantity(text, "is not above zero; write none for no limit");
    Error error = std::move(parsed).error();
    if (error.detail.ends_with(DURATION_FORM) || error.detail.ends_with(SIZE_FORM))
        error.detail += ", or none";
    return error;
}

std::string exact_text(std::uint64_t value, std::span<const QuantityUnit> units) {
    const auto unit = std::ranges::find_if(units, [value](const QuantityUnit& one) {
        return one.factor == 1 || (value != 0 && value % one.factor == 0);
    });
    return std::to_string(value / unit->factor) + std::string(unit->names.front());
}
}  // namespace

Result<std::uint64_t> parse_whole_number(std::string_view text) {
    MORTAR_TRY(refuse_comma(text));
    std::string_view rest = without_plus_sign(text);
    if (rest.starts_with("0x") || rest.starts_with("0X")) {
        std::uint64_t value = 0;
        const char* const end = rest.data() + rest.size();
        const std::from_chars_result read = std::from_chars(rest.data() + 2, end, value, 16);
        if (read.ec == std::errc::result_out_of_range) return bad_quantity(text, "is too large");
        if (read.ec == std::errc{} && read.ptr == end) return value;
    }
    QuantityTerm term;
    if (!take_term(rest, term) || !rest.empty() || !term.unit.empty() || term.scale != 1)
        return bad_quantity(text, "is not a whole number of 0 or more");
    if (term.digits > UINT64_MAX) return bad_quantity(text, "is too large");
    return static_cast<std::uint64_t>(term.digits);
}

Result<std::uint64_t> parse_duration_ms(std::string_view text, std::uint64_t bare_unit_ms) {
    MORTAR_TRY(refuse_comma(text));
    std::string_view rest = without_plus_sign(text);
    WideCount total = 0;
    std::uint64_t previous_factor = UINT64_MAX;
    do {
        QuantityTerm term;
        if (!take_term(rest, term)) return bad_quantity(text, DURATION_FORM);
        if (term.unit == "M")
            return bad_quantity(text, "could mean minutes or months: write m or d");
        const bool is_bare = term.unit.empty() && rest.empty() && previous_factor == UINT64_MAX;
        const std::uint64_t factor =
            is_bare ? bare_unit_ms : unit_factor(DURATION_UNITS, term.unit);
        if (factor == 0 || factor >= previous_factor) return bad_quantity(text, DURATION_FORM);
        total += term.digits * factor / term.scale;
        if (total > QUANTITY_MAX) return bad_quantity(text, "is too large");
        if (term.digits * factor % term.scale != 0)
            return bad_quantity(text, "is not a whole number of milliseconds");
        previous_factor = factor;
    } while (!rest.empty());
    return static_cast<std::uint64_t>(total);
}

Result<std::uint64_t> parse_size_bytes(std::string_view text, std::uint64_t bare_unit_bytes) {
    MORTAR_TRY(refuse_comma(text));
    std::string_view rest = without_plus_sign(text);
    QuantityTerm term;
    if (!take_term(rest, term) || !rest.empty()) return bad_quantity(text, SIZE_FORM);
    const std::uint64_t factor =
        term.unit.empty() ? bare_unit_bytes : unit_factor(BYTE_UNITS, term.unit);
    if (factor == 0) return bad_quantity(text, SIZE_FORM);
    if (factor == 1 && term.digits % term.scale != 0)
        return bad_quantity(text, "is not a whole number of bytes");
    const WideCount bytes = term.digits * factor / term.scale;
    if (bytes > QUANTITY_MAX) return bad_quantity(text, "is too large");
    return static_cast<std::uint64_t>(bytes);
}

Result<std::uint64_t> parse_age_limit_ms(std::string_view text) {
    return as_limit(text, parse_duration_ms(text));
}

Result<std::uint64_t> parse_size_limit(std::string_view text) {
    return as_limit(text, parse_size_bytes(text));
}

std::string exact_duration_text(std::uint64_t ms) {
    return exact_text(ms, std::span(DURATION_UNITS).subspan(1));  // 7d rather than 1w
}

std::string exact_size_text(std::uint64_t bytes) {
    return exact_text(bytes, BYTE_UNITS);
}

std::string age_limit_text(std::uint64_t ms) {
    return ms == 0 ? "none" : exact_duration_text(ms);
}

std::string size_limit_text(std::uint64_t bytes) {
    return bytes == 0 ? "none" : exact_size_text(bytes);
}

std::string rounded_size_text(std::uint64_t bytes) {
    for (const QuantityUnit& unit : BYTE_UNITS) {
        if (!unit.names.front().ends_with("iB") || bytes < unit.factor) continue;
        const auto tenths =
            static_cast<std::uint64_t>((WideCount{bytes} * 10 + unit.factor / 2) / unit.factor);
        return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) +
               std::string(unit.names.front());
    }
    return std::to_string(bytes) + "B";
}

}  // namespace mortar
