#include "core/import/mirror_settings.h"

#include <charconv>

#include "core/meta/promoted_ends.h"
#include "core/service/setting_definitions.h"

namespace mortar {
namespace {

// It begins with SETTING_MIRROR_PROMOTED, so change_settings keeps it.
constexpr const char* SETTING_PROMOTED_REHEARSAL = "mirror.promoted.rehearsal";
// The rest is left for settings that the topic gets later.
constexpr std::size_t SETTINGS_WITH_ENDS_BYTES_MAX = TOPIC_SETTINGS_BYTES_MAX / 4 * 3;

std::uint64_t recorded_number(std::string_view text) {
    std::uint64_t number = 0;
    std::from_chars(text.begin(), text.end(), number);
    return number;
}

}  // namespace

std::string text_setting(const TopicSettings& settings, std::string_view name) {
    const auto found = settings.find(name);
    return found == settings.end() ? "" : found->second;
}

void record_promotion(TopicSettings& settings, const std::string& source,
                      std::span<const std::uint64_t> ends, bool is_rehearsal) {
    std::uint64_t sum = 0;
    std::string list;
    for (const std::uint64_t end : ends) {
        sum += end;
        list.append(list.empty() ? "" : ",").append(std::to_string(end));
    }
    settings[SETTING_MIRROR_PROMOTED] = source;
    settings[SETTING_PROMOTED_END_SUM] = std::to_string(sum);
    if (is_rehearsal) settings[SETTING_PROMOTED_REHEARSAL] = "true";
    settings[SETTING_PROMOTED_ENDS] = list;
    if (settings_bytes(settings) > SETTINGS_WITH_ENDS_BYTES_MAX)
        settings.erase(SETTING_PROMOTED_ENDS);
}

wire::Promotion recorded_promotion(const TopicSettings& settings) {
    wire::Promotion promotion{settings.contains(SETTING_PROMOTED_END_SUM),
                              settings.contains(SETTING_PROMOTED_REHEARSAL),
                              recorded_number(text_setting(settings, SETTING_PROMOTED_END_SUM))};
    const std::string list = text_setting(settings, SETTING_PROMOTED_ENDS);
    for (const std::string_view end : split_setting_list(list))
        promotion.ends.push_back(recorded_number(end));
    return promotion;
}

}  // namespace mortar
