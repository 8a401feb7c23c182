#include "core/kafka/failed_batches.h"

namespace mortar::kafka {
namespace {

// By then a producer has seen the error.
constexpr Duration FAILURE_LIFETIME = seconds(60);

// Sequence numbers wrap at 2^31.
bool number_precedes(std::uint32_t one, std::uint32_t other) {
    return one != other && ((other - one) & INT32_MAX) < (1U << 30);
}

std::uint32_t number_after(const FailedBatches::Batch& batch) {
    return (batch.origin.first_number + batch.count) & INT32_MAX;
}

}  // namespace

FailedBatches::Position FailedBatches::position_of(const Batch& batch) const {
    const auto found = ranges_.find(key_of(batch));
    if (found == ranges_.end() || found->second.generation != batch.origin.generation)
        return clock_.recent() < incomplete_until_ ? Position::BEHIND : Position::UNRELATED;
    if (found->second.first == batch.origin.first_number) return Position::FIRST;
    return number_precedes(found->second.first, batch.origin.first_number) ? Position::BEHIND
                                                                           : Position::UNRELATED;
}

void FailedBatches::on_failed(const Batch& batch) {
    const MonoTime now = clock_.recent();
    if (!ranges_.contains(key_of(batch)) && !make_room(now)) {
        incomplete_until_ = now + FAILURE_LIFETIME;
        return;
    }
    const Range own{batch.origin.generation, batch.origin.first_number, number_after(batch), 0,
                    now};
    Range& range = ranges_.try_emplace(key_of(batch), own).first->second;
    if (own.generation < range.generation) return;
    if (own.generation > range.generation || ++range.follower_count > FOLLOWER_COUNT_MAX)
        range = own;
    if (!number_precedes(range.first, own.first)) {
        range.first = own.first;
        range.follower_count = 0;
    }
    if (number_precedes(range.end, own.end)) range.end = own.end;
    range.failed_at = now;
}

void FailedBatches::on_decided(const Batch& batch) {
    const auto found = ranges_.find(key_of(batch));
    if (found == ranges_.end() || batch.origin.generation < found->second.generation) return;
    Range& range = found->second;
    const std::uint32_t next = number_after(batch);
    if (batch.origin.generation > range.generation || !number_precedes(next, range.end)) {
        ranges_.erase(found);
    } else if (number_precedes(range.first, next)) {
        range.first = next;
        range.follower_count = 0;
    }
}

FailedBatches::Key FailedBatches::key_of(const Batch& batch) {
    return {batch.topic_hash, batch.partition, batch.origin.producer_id};
}

bool FailedBatches::make_room(MonoTime now) {
    if (ranges_.size() >= PARTITION_COUNT_MAX && now >= next_cleanup_at_) {
        next_cleanup_at_ = now + seconds(1);
        std::erase_if(ranges_, [now](const auto& each) {
            return each.second.failed_at + FAILURE_LIFETIME <= now;
        });
    }
    return ranges_.size() < PARTITION_COUNT_MAX;
}

}  // namespace mortar::kafka
