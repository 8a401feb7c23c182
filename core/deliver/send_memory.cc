#include "core/deliver/send_memory.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"

namespace mortar {
namespace {

std::size_t payload_bytes_of(const Record& record) {
    return record.key.size() + record.value.size() + record.extensions.size();
}

}  // namespace

SendMemory::SendMemory(const Clock& clock, TimerQueue& timers, std::shared_ptr<Quota> quota,
                       std::function<void(PartitionIndex)> on_ready)
    : clock_(clock),
      quota_(std::move(quota)),
      on_ready_(std::move(on_ready)),
      timer_(timers, [this] { on_timer(); }) {}

bool SendMemory::is_large(const RecordBatch& batch) {
    return std::ranges::any_of(batch.records, [](const Record& record) {
        return payload_bytes_of(record) > LARGE_RECORD_BYTES;
    });
}

bool SendMemory::cover(PartitionIndex partition, RecordBatch& batch) {
    if (quota_ == nullptr || !is_large(batch)) return true;
    std::size_t bytes = 0;
    for (const Record& record : batch.records)
        bytes += payload_bytes_of(record);
    const bool fits = is_offered_ && claim_->covers(bytes);
    if (fits) {
        batch.owners.push_back(claim_);
    } else {
        waiting_.push_back({partition, bytes});
    }
    if (claim_ != nullptr && !is_offered_) return false;
    claim_for_next();
    if (fits || waiting_.size() > 1 || !claim_->is_granted()) return fits;
    batch.owners.push_back(claim_);
    clear();
    return true;
}

bool SendMemory::is_waiting(PartitionIndex partition) const {
    return std::ranges::find(waiting_, partition, &Waiting::partition) != waiting_.end();
}

void SendMemory::claim_for_next() {
    timer_.cancel();
    is_offered_ = false;
    claim_ = nullptr;
    if (waiting_.empty()) return;
    const auto on_granted = [this] { timer_.arm(clock_.now()); };
    claim_ = std::make_shared<Quota::Claim>(quota_, waiting_.front().bytes, on_granted);
    if (claim_->is_granted()) on_granted();
}

// The claim was granted, or its offer has expired.
void SendMemory::on_timer() {
    if (is_offered_) return claim_for_next();
    is_offered_ = true;
    timer_.arm(deadline_after(clock_, SEND_TURN_MAX));
    const PartitionIndex partition = waiting_.front().partition;
    waiting_.pop_front();
    on_ready_(partition);
}

void SendMemory::clear() {
    waiting_.clear();
    claim_for_next();
}

}  // namespace mortar
