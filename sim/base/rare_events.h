// rare_events: what each MORTAR_SOMETIMES proves, and where a sweep must see it. A test holds the list and the code together.
// Source:   design 6 (rare events).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace mortar::sim {

// As many seeds of a swarm must show all that is expected.
inline constexpr std::uint64_t RARE_EVENT_SEEDS = 5'000;
// So many default seeds must show the frequent ones, and make every checker judge.
inline constexpr std::uint64_t FREQUENT_EVENT_SEEDS = 200;

struct RareEvent {
    // Of which swarms a sweep expects it: with one broker, with three, or only with the longer runs of wide=1.
    enum class Of : std::uint8_t { NONE, ONE, THREE, BOTH, WIDE };
    Of of;
    const char* name;
    const char* meaning;
    bool is_frequent = false;  // more than one default seed in 15 shows it

    bool is_of_one() const { return of == Of::ONE || of == Of::BOTH; }
    bool is_of_three() const { return of == Of::THREE || of == Of::BOTH; }
};

// Scripted tests reach these too, but a default sweep must also reach each while the random faults last, in the main cluster.
// A report counts that under a second name.
std::span<const std::string_view> events_under_faults();
inline std::string name_under_faults(std::string_view event) {
    return std::string(event) + " (under random faults)";
}

const std::vector<RareEvent>& rare_events();
// nullptr if no event has that name.
const RareEvent* find_rare_event(std::string_view name);

}  // namespace mortar::sim
