// The checkers as people know them. Numbers identify them in JSON, JUnit, state files and traces, and are never reused.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace mortar::sim {

struct CheckerInfo {
    int number;
    const char* name;
    const char* invariant;
};

// By number.
const std::vector<CheckerInfo>& checker_list();
// Number 0 stands for a run that crashed or did not end.
std::string_view checker_name(int number);
// "ack-is-final (checker 6)"
std::string checker_label(int number);

}  // namespace mortar::sim
