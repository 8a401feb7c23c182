// The checkers' own parser of saved producer windows. It shares no code with core/partition.
// Format: docs/file-formats.md, "Producer windows".
#pragma once

#include "sim/image/image_reader.h"

namespace mortar::sim {

struct SeenWindows {
    // Consecutive messages of a native producer, or a Kafka batch.
    struct Run {
        std::uint64_t producer_id = 0;
        std::uint64_t first_producer_seq = 0;
        std::uint64_t first = 0;
        std::uint64_t count = 0;
    };
    struct Transaction {
        std::uint64_t producer_id = 0;
        std::uint64_t first = 0;
        std::uint64_t abort_marker = 0;  // 0 while it is open
        auto operator<=>(const Transaction&) const = default;
    };

    std::uint64_t through = 0;
    std::size_t native_producer_count = 0;
    std::vector<Run> native_runs;  // each producer's ascend
    std::vector<Run> kafka_batches;
    std::vector<Transaction> transactions;  // the open and the aborted ones
};

// Nothing if the checksum does not match, or the bytes end too soon.
std::optional<SeenWindows> parse_windows(ByteSpan bytes);
// The last record that the native producers in a start file name; 0 if they name none.
Sequence last_in_start_windows(const Image& image, const std::string& path);

}  // namespace mortar::sim
