#include "core/mqtt/filters.h"

#include <algorithm>

#include "core/mqtt/bridge_config.h"

namespace mortar::mqtt {

namespace {

// A wildcard in the first level does not match a topic that begins with $ [4.7.2-1].
bool excludes_system_topic(std::string_view filter, std::string_view other) {
    return (filter.starts_with('+') || filter.starts_with('#')) && other.starts_with('$');
}

std::string_view share_prefix(std::string_view filter) {
    return filter.substr(0, filter.size() - without_share(filter).size());
}

}  // namespace

std::vector<std::string_view> split_levels(std::string_view text) {
    std::vector<std::string_view> levels;
    while (true) {
        const std::size_t slash = text.find('/');
        levels.push_back(text.substr(0, slash));
        if (slash == std::string_view::npos) return levels;
        text.remove_prefix(slash + 1);
    }
}

bool filter_covers(std::string_view wide, std::string_view narrow) {
    if (share_prefix(wide) != share_prefix(narrow)) return false;
    if (excludes_system_topic(without_share(wide), without_share(narrow))) return false;
    const std::vector<std::string_view> outer = split_levels(without_share(wide));
    const std::vector<std::string_view> inner = split_levels(without_share(narrow));
    for (std::size_t i = 0; i < outer.size(); ++i) {
        if (outer[i] == "#") return true;
        if (i == inner.size() || inner[i] == "#") return false;
        if (outer[i] != "+" && outer[i] != inner[i]) return false;
    }
    return outer.size() == inner.size();
}

bool filters_overlap(std::string_view left, std::string_view right) {
    left = without_share(left);
    right = without_share(right);
    if (excludes_system_topic(left, right) || excludes_system_topic(right, left)) return false;
    const std::vector<std::string_view> first = split_levels(left);
    const std::vector<std::string_view> second = split_levels(right);
    const std::size_t common = std::min(first.size(), second.size());
    for (std::size_t i = 0; i < common; ++i) {
        if (first[i] == "#" || second[i] == "#") return true;
        if (first[i] != "+" && second[i] != "+" && first[i] != second[i]) return false;
    }
    if (first.size() == second.size()) return true;
    return (first.size() > common ? first : second)[common] == "#";
}

}  // namespace mortar::mqtt
