// What a node shows of a mirror's copy, in DESCRIBE, /stats and /metrics.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace mortar {

class JsonWriter;

struct MirrorStatus {
    // The numbers are those of DESCRIBE and of the metric.
    enum class State : std::uint8_t {
        COPYING,
        IDLE,     // no copier has reported to this leader lately
        STOPPED,  // it cannot continue
        UNKNOWN,  // this node does not lead
    };

    State state = State::UNKNOWN;
    // In offsets, behind the source's ends as they were last reported. Nothing if they were not.
    std::optional<std::uint64_t> lag = {};
    std::string cause = {};  // why it has stopped

    // As a value.
    void write_json(JsonWriter& writer) const;
    bool operator==(const MirrorStatus&) const = default;
};

}  // namespace mortar
