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

// Those that judge the user's programs, and not the broker.
inline constexpr int HANDLER_PROTOCOL_CHECKER = 100;
inline constexpr int USER_CHECK_CHECKER = 101;
inline bool is_user_checker(int number) {
    return number == HANDLER_PROTOCOL_CHECKER || number == USER_CHECK_CHECKER;
}

// By number.
const std::vector<CheckerInfo>& checker_list();
// Number 0 stands for a run that crashed or did not end.
std::string_view checker_name(int number);
// "ack-is-final (checker 6)"
std::string checker_label(int number);

}  // namespace mortar::sim
