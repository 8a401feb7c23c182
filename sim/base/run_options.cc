#include "sim/base/run_options.h"

#include "sim/base/scenario.h"

namespace mortar::sim {

std::map<std::string, std::uint64_t> RunOptions::effective_pins() const {
    std::map<std::string, std::uint64_t> all = pins;
    if (scenario != nullptr) all.merge(scenario->default_pins(seed));
    return all;
}

}  // namespace mortar::sim
