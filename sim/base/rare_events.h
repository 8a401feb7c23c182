// rare_events: what each MORTAR_SOMETIMES proves, and where a sweep must see it. A test holds the list and the code together.
// Source:   design 6 (rare events).
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace mortar::sim {

// As many seeds of a swarm must show all that is expected.
inline constexpr std::uint64_t RARE_EVENT_SEEDS = 5'000;

struct RareEvent {
    // Of which swarms a sweep expects it: with one broker, with three, or only with the longer runs of wide=1.
    enum class Of : std::uint8_t { NONE, ONE, THREE, BOTH, WIDE };
    Of of;
    const char* name;
    const char* meaning;

    bool is_of_one() const { return of == Of::ONE || of == Of::BOTH; }
    bool is_of_three() const { return of == Of::THREE || of == Of::BOTH; }
};

const std::vector<RareEvent>& rare_events();
// nullptr if no event has that name.
const RareEvent* find_rare_event(std::string_view name);

}  // namespace mortar::sim
