#include "core/kafka/groups/topic_pattern.h"

#include "core/kafka/protocol/regex.h"
#include "core/kafka/protocol/topic_names.h"

namespace mortar::kafka {

bool TopicPattern::needs_search(const Catalog& catalog) const {
    return !text.empty() &&
           (last_tested == TopicId() || catalog.topic_after(last_tested) != nullptr);
}

Result<void> TopicPattern::search(const Catalog& catalog, const std::function<bool()>& goes_on) {
    const Regex regex = MORTAR_TRY(Regex::compile(text));
    while (const Topic* topic = catalog.topic_after(last_tested)) {
        last_tested = topic->topic_id;
        const std::optional<std::string> name = kafka_topic_name(topic->name);
        if (name && regex.matches_whole(*name)) found.push_back(topic->topic_id);
        if (!goes_on()) return make_error(ErrorCode::TIMED_OUT);
    }
    return {};
}

void TopicPattern::select_matches(const Catalog& catalog, const Permissions* permissions) {
    std::erase_if(found, [&catalog](TopicId id) { return catalog.find_topic(id) == nullptr; });
    matches.clear();
    for (const TopicId id : found) {
        const std::string& name = catalog.find_topic(id)->name;
        if (permissions == nullptr || permissions->may_consume(name))
            matches.insert(kafka_topic_name(name).value_or(name));
    }
}

}  // namespace mortar::kafka
