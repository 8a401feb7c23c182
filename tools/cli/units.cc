#include "tools/cli/units.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

namespace mortar::cli {

namespace {

struct Unit {
    std::string_view name;
    std::uint64_t factor = 1;
};

// Largest first. Of two names for one factor, the first is printed.
constexpr auto AGE_UNITS = std::to_array<Unit>(
    {{"d", 86'400'000}, {"h", 3'600'000}, {"m", 60'000}, {"s", 1000}, {"ms", 1}});
constexpr auto SIZE_UNITS = std::to_array<Unit>({{"TiB", 1ULL << 40},
                                                 {"TB", 1'000'000'000'000},
                                                 {"GiB", 1ULL << 30},
                                                 {"GB", 1'000'000'000},
                                                 {"MiB", 1ULL << 20},
                                                 {"MB", 1'000'000},
                                                 {"KiB", 1ULL << 10},
                                                 {"KB", 1000},
                                                 {"B", 1}});
constexpr std::uint64_t LIMIT_MAX = INT64_MAX;

// A unit is required, so that nobody gets milliseconds or bytes where days or gigabytes were meant.
Result<std::uint64_t> parse_limit(std::string_view text, std::span<const Unit> units,
                                  std::string_view form) {
    if (text == "none") return std::uint64_t{0};
    const auto invalid = [text](std::string_view why) {
        return make_error(ErrorCode::INVALID_ARGUMENT, fmt::format("'{}' {}", text, why));
    };
    const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const auto unit = std::ranges::find(units, text.substr(digits), &Unit::name);
    if (digits == 0 || unit == units.end()) return invalid(form);
    std::uint64_t count = 0;
    const std::errc error = std::from_chars(text.data(), text.data() + digits, count).ec;
    if (error != std::errc{} || count > LIMIT_MAX / unit->factor) return invalid("is too large");
    if (count == 0) return invalid("is not above zero; write none for no limit");
    return count * unit->factor;
}

std::string limit_text(std::uint64_t value, std::span<const Unit> units) {
    if (value == 0) return "none";
    const auto unit =
        std::ranges::find_if(units, [value](const Unit& one) { return value % one.factor == 0; });
    return fmt::format("{}{}", value / unit->factor, unit->name);
}

}  // namespace

Result<std::uint64_t> parse_age_limit_ms(std::string_view text) {
    return parse_limit(text, AGE_UNITS,
                       "is not a duration: write a positive whole number with ms, s, m, h or d, "
                       "such as 7d, or none");
}

Result<std::uint64_t> parse_size_limit(std::string_view text) {
    return parse_limit(text, SIZE_UNITS,
                       "is not a size: write a positive whole number with B, KiB, MiB, GiB, TiB, "
                       "KB, MB, GB or TB, such as 10GiB, or none");
}

std::string age_limit_text(std::uint64_t ms) {
    return limit_text(ms, AGE_UNITS);
}

std::string size_limit_text(std::uint64_t bytes) {
    return limit_text(bytes, SIZE_UNITS);
}

std::string rounded_size_text(std::uint64_t bytes) {
    for (const Unit& unit : SIZE_UNITS) {
        if (!unit.name.ends_with("iB") || bytes < unit.factor) continue;
        return fmt::format(
            "{:.1f}{}", static_cast<double>(bytes) / static_cast<double>(unit.factor), unit.name);
    }
    return fmt::format("{}B", bytes);
}

}  // namespace mortar::cli
