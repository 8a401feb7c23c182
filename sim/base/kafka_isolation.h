// What a Kafka consumer hands to its application, by the rules of the Java client.
#pragma once

#include <set>

#include "sim/base/kafka_codec.h"
#include "sim/image/kafka_batch.h"

namespace mortar::sim::kafka_wire {

// For one partition of one Fetch response.
class BatchFilter {
  public:
    explicit BatchFilter(const std::vector<FetchResponse::AbortedTransaction>& aborted) {
        for (const auto& [producer_id, first_offset] : aborted)
            listed_.emplace(first_offset, producer_id);
    }

    // It must be given every batch, in order.
    bool shows(const Batch& batch) {
        while (!listed_.empty() && listed_.begin()->first < batch.end_offset)
            aborting_.insert(listed_.extract(listed_.begin()).value().second);
        if (batch.marker() == Marker::ABORT) aborting_.erase(batch.producer_id);
        return !batch.is_control &&
               !(batch.is_transactional && aborting_.contains(batch.producer_id));
    }

  private:
    std::set<std::pair<std::int64_t, std::int64_t>> listed_;  // first offset and producer id
    std::set<std::int64_t> aborting_;
};

}  // namespace mortar::sim::kafka_wire
