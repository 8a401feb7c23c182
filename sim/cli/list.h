// list: what `sim list` prints: every nemesis, part of the workload, parameter, checker and rare event, explained.
#pragma once

#include <string>

namespace mortar::sim {

// One section by its name, or all with an empty one; empty when there is no such section.
std::string list_text(const std::string& section);

}  // namespace mortar::sim
