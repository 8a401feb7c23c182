#include "core/log/checkpoint_budget.h"

#include <utility>

#include "core/base/assert.h"

namespace mortar {

void CheckpointBudget::Share::grow_to(std::uint64_t bytes) {
    if (is_due_) return;
    count(bytes);
    while (budget_->bytes_ > budget_->bytes_max_) {
        Share& oldest = *budget_->shares_.front();
        oldest.release();
        oldest.is_due_ = true;
        oldest.on_due_();
    }
}

void CheckpointBudget::Share::release() {
    is_due_ = false;
    if (!place_) return;
    MORTAR_ASSERT(bytes_ <= budget_->bytes_);
    budget_->bytes_ -= std::exchange(bytes_, 0);
    budget_->shares_.erase(*place_);
    place_.reset();
}

void CheckpointBudget::Share::count(std::uint64_t bytes) {
    MORTAR_ASSERT(!is_due_ && bytes >= bytes_);
    if (bytes <= budget_->bytes_max_ / SHARES_MAX) return;
    if (!place_) place_ = budget_->shares_.insert(budget_->shares_.end(), this);
    budget_->bytes_ += bytes - std::exchange(bytes_, bytes);
}

}  // namespace mortar
