// Reads and writes kafka_super_users, which has the syntax of Kafka's super.users.
// Errors: INVALID_ARGUMENT names the entry and the cause.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace mortar {

inline constexpr std::size_t SUPER_USER_COUNT_MAX = 64;

// The names without "User:", sorted, so that equal sets compare equal.
Result<std::vector<std::string>> parse_super_users(std::string_view text);
std::string super_users_text(const std::vector<std::string>& names);

}  // namespace mortar
