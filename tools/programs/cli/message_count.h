// The number of messages in a range of sequences, where the broker does not tell it.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>

#include "core/partition/sequence_jumps.h"

namespace mortar::cli {

// Null if the range is so long that it may include the gap after a restore.
inline nlohmann::ordered_json message_count(std::uint64_t sequence_count) {
    return sequence_count < JUMP_SPAN_MIN ? nlohmann::ordered_json(sequence_count) : nullptr;
}

}  // namespace mortar::cli
