// The name that a client may give in CONNECT. It is a label for people and proves nothing.
#pragma once

#include <string_view>

namespace mortar::wire {

inline constexpr std::string_view CLIENT_NAME_RULE =
    "at most 255 bytes of UTF-8 without control characters";

bool is_client_name(std::string_view name);

}  // namespace mortar::wire
