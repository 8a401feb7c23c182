// When a topic's messages are removed. The default keeps everything.
#pragma once

#include <cstdint>

namespace mortar {

struct RetentionPolicy {
    std::uint64_t max_age_ms = 0;  // 0: no limit
    std::uint64_t max_bytes = 0;   // of all partitions on one node; 0: no limit
    // A message goes once every group of the topic has settled it. A topic without groups keeps it.
    bool when_settled = false;
    // The two limits also remove messages that a group has not settled, or has parked.
    bool drops_unsettled = false;

    bool keeps_everything() const { return max_age_ms == 0 && max_bytes == 0 && !when_settled; }
    bool operator==(const RetentionPolicy&) const = default;
};

}  // namespace mortar
