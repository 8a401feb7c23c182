// What a reader of a data directory has to tell its user. Each finding is a sentence without its full stop.
#pragma once

#include <string>
#include <vector>

namespace mortar::salvage {

struct Findings {
    std::vector<std::string> losses;  // the directory has held something that cannot be read
    std::vector<std::string> notes;
};

}  // namespace mortar::salvage
