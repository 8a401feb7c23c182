// Lets a test that counts records also run with records of many sequences: ctest repeats it with MORTAR_TEST_MIXED_SPANS set.
// Records are numbered from 1. Without the variable, a record's number is its sequence.
#pragma once

#include <algorithm>
#include <array>
#include <cstdlib>

#include "core/log/record.h"

namespace mortar::testing {

// Where the records of one cycle end.
inline constexpr std::array<std::uint64_t, 4> MIXED_ENDS = {0, 3, 1003, 1003 + BATCH_SPAN_MAX};
inline constexpr std::uint64_t MIXED_CYCLE = MIXED_ENDS.back() + 1;

inline bool has_mixed_spans() {
    static const bool is_set = std::getenv("MORTAR_TEST_MIXED_SPANS") != nullptr;
    return is_set;
}

inline Sequence last_of(std::uint64_t number) {
    if (!has_mixed_spans()) return Sequence(number);
    return Sequence(number / MIXED_ENDS.size() * MIXED_CYCLE +
                    MIXED_ENDS.at(number % MIXED_ENDS.size()));
}

inline Sequence first_of(std::uint64_t number) {
    return last_of(number - 1).next();
}

// Of the record that ends there.
inline std::uint64_t number_of(Sequence last) {
    if (!has_mixed_spans()) return last.value;
    const auto index = static_cast<std::uint64_t>(
        std::ranges::find(MIXED_ENDS, last.value % MIXED_CYCLE) - MIXED_ENDS.begin());
    MORTAR_ASSERT(index < MIXED_ENDS.size());
    return last.value / MIXED_CYCLE * MIXED_ENDS.size() + index;
}

inline Record numbered_record(std::uint64_t number) {
    Record record;
    record.sequence = first_of(number);
    record.span = sequence_distance(record.sequence, last_of(number)) + 1;
    if (record.span > 1) record.kind = RecordKind::KAFKA_BATCH;
    return record;
}

}  // namespace mortar::testing
