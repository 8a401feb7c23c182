// page: the template of the picture of a run, sim/report/page.html, as cmake put it into the program.
#pragma once

#include <string_view>

namespace mortar::sim {

extern const std::string_view PAGE;

}  // namespace mortar::sim
