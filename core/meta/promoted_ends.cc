#include "core/meta/promoted_ends.h"

#include <algorithm>
#include <charconv>
#include <string_view>

namespace mortar {
namespace {

// 0 if the list is shorter.
std::uint64_t listed_end(std::string_view list, std::size_t index) {
    for (; index > 0 && !list.empty(); --index)
        list.remove_prefix(std::min(list.find(','), list.size() - 1) + 1);
    std::uint64_t end = 0;
    std::from_chars(list.begin(), list.end(), end);
    return end;
}

}  // namespace

bool ends_at_promotion(const TopicSettings& settings, PartitionIndex partition, Sequence last,
                       bool otherwise) {
    const auto sum = settings.find(std::string_view(SETTING_PROMOTED_END_SUM));
    if (sum == settings.end() || last.value > listed_end(sum->second, 0)) return false;
    const auto ends = settings.find(std::string_view(SETTING_PROMOTED_ENDS));
    if (ends == settings.end()) return otherwise;
    return last.value == listed_end(ends->second, partition.value);
}

}  // namespace mortar
