// Whether a run carried enough traffic for "no violation" to mean something.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace mortar::sim {

// A run is weak if less than this share of the offered PUBs was acknowledged.
inline constexpr std::uint64_t WEAK_BELOW_PERCENT = 5;

// About how many PUBs the producers send if nothing fails. parameters: by name, as Params::all gives them.
std::uint64_t offered_pubs(const std::map<std::string, std::uint64_t>& parameters);
bool is_weak(std::uint64_t acked_pubs, const std::map<std::string, std::uint64_t>& parameters);

}  // namespace mortar::sim
