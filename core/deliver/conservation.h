// conservation: what a group's numbers must add up to, over its partitions from its start.
// Shape:     GroupTotals is filled from books, or from what somebody else counted; find_imbalance says what does not fit.
// Source:    contract 5 (conservation), core-concepts 7.
#pragma once

#include <optional>
#include <string>

#include "core/deliver/redelivery.h"

namespace mortar {

struct GroupTotals {
    std::uint64_t committed = 0;
    std::uint64_t acknowledged = 0;
    std::uint64_t dead = 0;
    std::uint64_t parked = 0;
    std::uint64_t not_yet_settled = 0;  // delivered or not
    std::uint64_t dropped = 0;          // retries exhausted or rejected
    std::uint64_t dlq = 0;              // reached the DLQ
    std::uint64_t retries = 0;          // failures counted
    std::uint64_t expired = 0;
    std::uint64_t skipped = 0;  // sequences without a message

    // start_after as the catalog has it, commit_seq of the partition's log.
    void add(const DeliveryBook& book, Sequence start_after, Sequence commit_seq);
};

// Quiet: no letter is being written, so what was dropped is in the DLQ. Nothing when all is well.
std::optional<std::string> find_imbalance(const GroupTotals& totals, bool is_quiet);

}  // namespace mortar
