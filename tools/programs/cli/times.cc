#include "tools/programs/cli/times.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <optional>

#include "core/base/quantity.h"
#include "core/base/text_input.h"

namespace mortar::cli {
namespace {

constexpr std::uint64_t MS_PER_SECOND = 1000;

// Only those that mean the same everywhere: 01/02/2026 does not.
constexpr auto DATE_FORMATS = std::to_array<const char*>(
    {"%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d %b %Y", "%b %d %Y", "%b %d, %Y", "%a, %d %b %Y"});
constexpr auto CLOCK_FORMATS =
    std::to_array<const char*>({"%I:%M:%S %p", "%I:%M %p", "%I %p", "%H:%M:%S", "%H:%M"});

Error bad_time(std::string_view text, std::string_view why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, fmt::format("'{}' {}", text, why));
}

std::tm calendar_of(std::uint64_t unix_ms, bool is_local) {
    const auto second = static_cast<std::time_t>(unix_ms / MS_PER_SECOND);
    std::tm calendar{};
    (is_local ? ::localtime_r : ::gmtime_r)(&second, &calendar);
    return calendar;
}

std::string calendar_text(const std::tm& calendar, const char* format) {
    std::array<char, 64> text{};
    return {text.data(), std::strftime(text.data(), text.size(), format, &calendar)};
}

bool take_word(std::string& rest, std::string_view word) {
    if (!equals_ignoring_case(std::string_view(rest).substr(0, word.size()), word)) return false;
    rest.erase(0, word.size());
    return true;
}

bool take_fields(std::string& rest, const char* format, std::tm& calendar) {
    std::tm parsed = calendar;
    const char* end = ::strptime(rest.c_str(), format, &parsed);
    // A year of two digits is a guess.
    if (end == nullptr || parsed.tm_year < -900) return false;
    calendar = parsed;
    rest.erase(0, static_cast<std::size_t>(end - rest.c_str()));
    return true;
}

std::int64_t take_fraction_ms(std::string& rest) {
    if (!take_word(rest, ".") && !take_word(rest, ",")) return 0;
    const std::size_t digits = std::min(rest.find_first_not_of("0123456789"), rest.size());
    const std::string fraction = (rest.substr(0, digits) + "000").substr(0, 3);
    rest.erase(0, digits);
    return std::stoi(fraction);
}

// In seconds east of UTC.
std::optional<long> take_zone(std::string& rest) {
    rest = std::string(trim_blanks(rest));
    const bool is_utc = take_word(rest, "utc") || take_word(rest, "gmt") || take_word(rest, "z");
    std::tm zone{};
    if (take_fields(rest, "%z", zone) || is_utc) return zone.tm_gmtoff;
    return std::nullopt;
}

bool same_minute(const std::tm& a, const std::tm& b) {
    return a.tm_year == b.tm_year && a.tm_mon == b.tm_mon && a.tm_mday == b.tm_mday &&
           a.tm_hour == b.tm_hour && a.tm_min == b.tm_min;
}

// mktime would turn February 30 into March, and choose one of the two 02:30 when clocks go back.
Result<std::time_t> to_unix(std::string_view text, const std::tm& typed, std::optional<long> zone) {
    std::optional<std::time_t> found;
    for (const int is_summer : {0, 1}) {
        std::tm calendar = typed;
        calendar.tm_isdst = is_summer;
        const std::time_t second = zone ? ::timegm(&calendar) - *zone : std::mktime(&calendar);
        if (!same_minute(calendar, typed)) continue;
        if (found && *found != second)
            return bad_time(text, "occurs twice in this time zone: add an offset such as +01:00");
        found = second;
    }
    if (!found) return bad_time(text, "does not exist in the calendar or in this time zone");
    return *found;
}

Result<std::uint64_t> parse_calendar_time(std::string_view text, std::uint64_t now_unix_ms) {
    std::string rest(text);
    std::tm typed = calendar_of(now_unix_ms, true);
    typed.tm_hour = typed.tm_min = typed.tm_sec = 0;
    const auto takes = [&](const char* format) { return take_fields(rest, format, typed); };
    const bool is_yesterday = take_word(rest, "yesterday");
    if (is_yesterday) {
        --typed.tm_mday;
        (void)::timegm(&typed);  // normalizes day 0
    }
    const bool has_date =
        is_yesterday || take_word(rest, "today") || std::ranges::any_of(DATE_FORMATS, takes);
    if (has_date) (void)(take_word(rest, "t") || take_word(rest, " at") || take_word(rest, ","));
    const bool has_clock = std::ranges::any_of(CLOCK_FORMATS, takes);
    const std::int64_t fraction_ms = has_clock ? take_fraction_ms(rest) : 0;
    const std::optional<long> zone = take_zone(rest);
    if ((!has_date && !has_clock) || !rest.empty()) {
        return bad_time(text,
                        "is not a time: write one such as 2h, '3 days ago', yesterday, 14:30, "
                        "'2026-03-01 14:30', 2026-03-01T14:30:00Z or @UNIX_TIME");
    }
    const std::time_t second = MORTAR_TRY(to_unix(text, typed, zone));
    if (second < 0) return std::uint64_t{0};
    return static_cast<std::uint64_t>(second) * MS_PER_SECOND +
           static_cast<std::uint64_t>(fraction_ms);
}

}  // namespace

Result<std::uint64_t> parse_time_unix_ms(std::string_view text, std::uint64_t now_unix_ms) {
    text = trim_blanks(text);
    if (equals_ignoring_case(text, "now")) return now_unix_ms;
    if (text.starts_with('@')) {
        // As seconds this is the year 5138, and as milliseconds 1973.
        constexpr std::uint64_t MILLISECONDS_FROM = 100'000'000'000;
        const std::uint64_t number = MORTAR_TRY(parse_whole_number(text.substr(1)));
        if (number >= MILLISECONDS_FROM * MS_PER_SECOND)
            return bad_time(text, "is too large: a Unix time is in seconds or milliseconds");
        return number < MILLISECONDS_FROM ? number * MS_PER_SECOND : number;
    }
    constexpr std::string_view AGO = "ago";
    std::string_view age = text;
    if (age.starts_with('-')) age.remove_prefix(1);
    if (age.size() > AGO.size() && equals_ignoring_case(age.substr(age.size() - AGO.size()), AGO))
        age.remove_suffix(AGO.size());
    std::string duration(trim_blanks(age));
    if (take_word(duration, "a ") || take_word(duration, "an ")) duration.insert(0, "1 ");
    const Result<std::uint64_t> age_ms = parse_duration_ms(duration);
    if (age_ms.ok()) return now_unix_ms - std::min(*age_ms, now_unix_ms);
    return parse_calendar_time(text, now_unix_ms);
}

std::string utc_text(std::uint64_t unix_ms) {
    return fmt::format("{}.{:03}Z", calendar_text(calendar_of(unix_ms, false), "%FT%T"),
                       unix_ms % MS_PER_SECOND);
}

std::string local_text(std::uint64_t unix_ms) {
    if (unix_ms == 0) return "-";
    return calendar_text(calendar_of(unix_ms, true), "%F %T %z");
}

}  // namespace mortar::cli
