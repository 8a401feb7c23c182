// Relations between MQTT topic filters. All arguments are valid filters, which may begin with $share/GROUP/.
#pragma once

#include <string_view>
#include <vector>

namespace mortar::mqtt {

// Splits a filter or a topic at each slash.
std::vector<std::string_view> split_levels(std::string_view text);
// A subscription to wide receives everything that a subscription to narrow does.
bool filter_covers(std::string_view wide, std::string_view narrow);
// Some topic matches both.
bool filters_overlap(std::string_view left, std::string_view right);

}  // namespace mortar::mqtt
