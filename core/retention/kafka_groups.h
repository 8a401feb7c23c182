// What retention needs to know of the Kafka groups, which the catalog does not list.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/env/fiber.h"
#include "core/meta/catalog.h"

namespace mortar {

// Follows a Kafka group's name in a RetentionHold. No native group has a space in its name.
inline constexpr std::string_view KAFKA_GROUP_SUFFIX = " (Kafka)";

// A group has settled the messages after start_after, up to and including `through`.
struct SettledRange {
    Sequence start_after;
    Sequence through;
};

class KafkaGroups {
  public:
    // What all groups of a topic have done in one partition.
    struct Progress {
        Sequence released{UINT64_MAX};
        std::string slowest_group = {};
        std::vector<SettledRange> settled = {};
    };

    // By partition, and empty if the topic has no Kafka group. Nothing while the offsets are not loaded.
    virtual std::optional<std::vector<Progress>> progress_in(const Topic& topic) = 0;
    // The topics for which that may have changed since the last call.
    virtual std::vector<TopicId> take_changed_topics() = 0;
    // QUORUM_LOST for now; DIVERGENT_COMMITTED if the offsets are corrupt.
    virtual Result<void> wait_loaded(Fiber& fiber) = 0;

  protected:
    ~KafkaGroups() = default;
};

}  // namespace mortar
