#include "core/fiber/quota.h"

#include <algorithm>
#include <utility>

namespace mortar {

Quota::Claim::Claim(std::shared_ptr<Quota> quota, std::uint64_t amount,
                    std::function<void()> on_granted)
    : quota_(std::move(quota)), requested_(amount), on_granted_(std::move(on_granted)) {
    if (quota_ == nullptr) return;
    // Nothing tells a quota when other holders free the account, and its own holders may be stuck.
    if (!quota_->waiting_.empty()) quota_->grant_waiting();
    if (quota_->waiting_.empty() && quota_->fits(*this)) {
        quota_->grant(*this);
        return;
    }
    queue_ = &quota_->waiting_;
    place_ = queue_->insert(queue_->end(), this);
}

Quota::Claim::~Claim() {
    if (quota_ == nullptr) return;
    if (is_granted()) {
        quota_->used_ -= amount();
        --quota_->granted_count_;
        quota_->charge_.set(quota_->charge_.bytes() - requested_ * quota_->unit_bytes_);
    } else {
        queue_->erase(place_);
    }
    quota_->grant_waiting();
}

std::uint64_t Quota::Claim::amount() const {
    return std::min(requested_, quota_->total_);
}

Result<void> Quota::Claim::wait(Fiber& fiber, MonoTime deadline) {
    while (!is_granted())
        MORTAR_TRY(granted_.wait(fiber, deadline));
    return {};
}

void Quota::Claim::give_way() {
    if (is_granted()) return;
    quota_->giving_way_.splice(quota_->giving_way_.end(), *queue_, place_);
    queue_ = &quota_->giving_way_;
    quota_->grant_waiting();
}

bool Quota::fits(const Claim& claim) const {
    return claim.amount() <= total_ - used_ &&
           (granted_count_ < 2 ||
            claim.requested_ * unit_bytes_ <= charge_.room(total_ * unit_bytes_));
}

void Quota::grant(const Claim& claim) {
    used_ += claim.amount();
    ++granted_count_;
    charge_.set(charge_.bytes() + claim.requested_ * unit_bytes_);
}

void Quota::grant_waiting() {
    while (true) {
        std::list<Claim*>& queue = waiting_.empty() ? giving_way_ : waiting_;
        if (queue.empty() || !fits(*queue.front())) return;
        Claim& claim = *queue.front();
        queue.pop_front();
        claim.queue_ = nullptr;
        grant(claim);
        claim.granted_.notify_all();
        if (claim.on_granted_) claim.on_granted_();
    }
}

}  // namespace mortar
