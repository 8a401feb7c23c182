// When a topic's messages are removed. The default keeps everything.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace mortar {

struct RetentionPolicy {
    std::uint64_t max_age_ms = 0;  // 0: no limit
    std::uint64_t max_bytes = 0;   // of all partitions on one node; 0: no limit
    // A message goes once every group of the topic has settled it. A topic without groups keeps it.
    bool when_settled = false;
    // The two limits also remove messages that a group has not settled, or has parked.
    bool drops_unsettled = false;

    bool has_limit() const { return max_age_ms != 0 || max_bytes != 0; }
    bool keeps_everything() const { return !has_limit() && !when_settled; }
    bool operator==(const RetentionPolicy&) const = default;
};

// What keeps messages that a policy or a purge would otherwise remove.
struct RetentionHold {
    enum class Kind : std::uint8_t {
        NONE = 0,
        UNSETTLED = 1,    // a group has not settled them
        PARKED = 2,       // a group has parked one
        DEAD_LETTER = 3,  // a group of the source topic is writing a dead letter
        BACKUP = 4,       // a running backup has yet to copy them
        READER = 5,       // a client without a group is reading them
        SKIPPED = 6,      // every group started after them, so none has settled them
        TRANSACTION = 7,  // a Kafka transaction is open
    };
    Kind kind = Kind::NONE;
    std::string group = {};  // of the first three kinds; empty if the viewer may not see it

    // As /stats and the command line's JSON show the kind.
    std::string_view reason() const {
        constexpr std::string_view NAMES[] = {"",       "unsettled", "parked",  "dead_letter",
                                              "backup", "reader",    "skipped", "transaction"};
        const auto index = static_cast<std::size_t>(kind);
        return index < std::size(NAMES) ? NAMES[index] : "unknown";
    }
    bool operator==(const RetentionHold&) const = default;
};

}  // namespace mortar
