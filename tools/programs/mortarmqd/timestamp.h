// The time in the log's format, without the locks of gmtime, so that a signal handler may ask for it.
#pragma once

#include <fmt/format.h>

#include <array>
#include <chrono>

namespace mortar {

using Timestamp = std::array<char, 32>;  // ends in NUL

inline Timestamp current_timestamp() {
    namespace chrono = std::chrono;
    const auto now = chrono::floor<chrono::milliseconds>(chrono::system_clock::now());
    const auto midnight = chrono::floor<chrono::days>(now);
    const chrono::year_month_day date(midnight);
    const chrono::hh_mm_ss time(now - midnight);
    Timestamp text{};
    fmt::format_to_n(text.data(), text.size() - 1, "{}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z",
                     static_cast<int>(date.year()), static_cast<unsigned>(date.month()),
                     static_cast<unsigned>(date.day()), time.hours().count(),
                     time.minutes().count(), time.seconds().count(), time.subseconds().count());
    return text;
}

}  // namespace mortar
