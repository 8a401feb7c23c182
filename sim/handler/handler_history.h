// handler_history: what the workers of one run did with each message, for the user's check and for the report.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/ids.h"
#include "core/env/clock.h"
#include "sim/handler/messages.h"

namespace mortar::sim {

using MessagePosition = std::pair<PartitionIndex, Sequence>;

class HandlerHistory {
  public:
    // index: in the list of messages.
    void on_published(std::size_t index, MessagePosition position) { positions_[index] = position; }
    void on_delivered(MessagePosition position) { ++outcomes_[position].deliveries; }
    void on_acked(MessagePosition position) { outcomes_[position].is_acked = true; }
    // Without a position, the event concerns a worker as a whole.
    void note(MonoTime at, std::optional<MessagePosition> position, std::string text);

    // One JSON line for each published message, in the order of publishing.
    std::string check_input(const std::vector<HandlerMessage>& messages);
    // A short run in full. Of a longer one, the end, without the messages that were simply acknowledged.
    std::vector<std::pair<MonoTime, std::string>> notable_events();

  private:
    struct Outcome {
        std::uint64_t deliveries = 0;
        bool is_acked = false;
    };
    struct Entry {
        MonoTime at;
        std::optional<MessagePosition> position;
        std::string text;
    };

    std::map<std::size_t, MessagePosition> positions_;
    std::map<MessagePosition, Outcome> outcomes_;
    std::vector<Entry> entries_;
};

}  // namespace mortar::sim
