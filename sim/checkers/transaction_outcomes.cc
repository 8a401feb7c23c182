#include "sim/checkers/transaction_outcomes.h"

#include <algorithm>

namespace mortar::sim {

TransactionOutcomes::TransactionOutcomes(const std::map<std::uint64_t, SeenRecord>& log) {
    std::map<std::uint64_t, std::size_t> open;  // by producer id
    for (const auto& [sequence, record] : log) {
        const std::int64_t offset = kafka_offset_of(record);
        if (record.marker != SeenMarker::NONE) {
            if (const auto ended = open.extract(record.producer_id)) {
                outcomes_[ended.mapped()].marker_offset = offset;
                outcomes_[ended.mapped()].marker = record.marker;
            }
        } else if (record.is_transactional) {
            const auto [entry, is_first] = open.try_emplace(record.producer_id, outcomes_.size());
            if (is_first) outcomes_.push_back({offset});
            outcomes_[entry->second].producer_epochs.insert(record.producer_seq >>
                                                            kafka_wire::PRODUCER_EPOCH_SHIFT);
            outcomes_[entry->second].last_offset = offset;
            indexes_.emplace_hint(indexes_.end(), offset, entry->second);
        }
    }
    std::int64_t latest = 0;
    for (const Outcome& outcome : outcomes_) {
        latest = std::max(latest, outcome.marker_offset);
        latest_markers_.push_back(latest);
    }
}

const TransactionOutcomes::Outcome* TransactionOutcomes::find(std::int64_t offset) const {
    const auto found = indexes_.find(offset);
    return found == indexes_.end() ? nullptr : &outcomes_[found->second];
}

std::int64_t TransactionOutcomes::stable_offset(std::int64_t high_watermark) const {
    const auto oldest_open =
        outcomes_.begin() +
        (std::ranges::lower_bound(latest_markers_, high_watermark) - latest_markers_.begin());
    return oldest_open == outcomes_.end() ? high_watermark
                                          : std::min(high_watermark, oldest_open->first_offset);
}

}  // namespace mortar::sim
