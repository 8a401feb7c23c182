#include "sim/handler/handler_history.h"

#include <fmt/format.h>

namespace mortar::sim {

void HandlerHistory::note(MonoTime at, std::optional<MessagePosition> position, std::string text) {
    entries_.push_back({at, position, std::move(text)});
}

std::string HandlerHistory::check_input(const std::vector<HandlerMessage>& messages) {
    std::string text;
    for (const auto& [index, position] : positions_) {
        const Outcome& outcome = outcomes_[position];
        JsonWriter json(text);
        json.begin_object();
        write_message_fields(json, messages[index]);
        json.key("partition").number(position.first.value);
        json.key("sequence").number(position.second.value);
        json.key("deliveries").number(outcome.deliveries);
        json.key("acked").boolean(outcome.is_acked);
        json.end_object();
        text += '\n';
    }
    return text;
}

std::vector<std::pair<MonoTime, std::string>> HandlerHistory::notable_events() {
    constexpr std::size_t LINES_MAX = 40;
    std::vector<std::pair<MonoTime, std::string>> events;
    for (const Entry& entry : entries_) {
        if (entry.position && entries_.size() > LINES_MAX) {
            const Outcome& outcome = outcomes_[*entry.position];
            if (outcome.deliveries == 1 && outcome.is_acked) continue;
        }
        events.emplace_back(entry.at, entry.text);
    }
    if (events.size() <= LINES_MAX) return events;
    const std::size_t omitted = events.size() - LINES_MAX + 1;
    events.erase(events.begin() + 1, events.begin() + static_cast<std::ptrdiff_t>(omitted));
    events.front().second =
        fmt::format("({} earlier events; --minimize shortens the run)", omitted);
    return events;
}

}  // namespace mortar::sim
