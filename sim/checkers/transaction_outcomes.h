// TransactionOutcomes: what the markers of one log say about its records. A marker ends all that its producer has written since
// its previous one.
#pragma once

#include <map>

#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {

class TransactionOutcomes {
  public:
    struct Outcome {
        std::int64_t first_offset = 0;
        std::int64_t last_offset = 0;
        std::int64_t marker_offset = INT64_MAX;
        SeenMarker marker = SeenMarker::NONE;  // NONE while it is open
        std::set<std::uint64_t> producer_epochs = {};
    };

    TransactionOutcomes() = default;
    explicit TransactionOutcomes(const std::map<std::uint64_t, SeenRecord>& log);

    // By their first offsets.
    const std::vector<Outcome>& all() const { return outcomes_; }
    // Null unless a transactional record has this offset.
    const Outcome* find(std::int64_t offset) const;
    std::int64_t stable_offset(std::int64_t high_watermark) const;

  private:
    std::vector<Outcome> outcomes_;
    std::map<std::int64_t, std::size_t> indexes_;  // in outcomes_, by offset
    std::vector<std::int64_t> latest_markers_;     // of the outcomes up to each index
};

}  // namespace mortar::sim
