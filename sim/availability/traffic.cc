#include "sim/availability/traffic.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace mortar::sim {

std::int64_t Traffic::bytes_per_second() const {
    return static_cast<std::int64_t>(plan_.value_bytes) * 1000 / plan_.interval.to_ms();
}

void Traffic::advance_to(MonoTime now) {
    now_ = now;
    for (; next_offer_at_ <= now; next_offer_at_ = next_offer_at_ + plan_.interval) {
        for (const std::size_t value_bytes : burst_)
            offers_.push_back({next_offer_at_, value_bytes});
        burst_.clear();
        offers_.push_back({next_offer_at_, plan_.value_bytes});
    }
}

void Traffic::add_burst(std::size_t count, std::size_t value_bytes) {
    burst_.insert(burst_.end(), count, value_bytes);
}

std::string Traffic::value_of(std::size_t number) const {
    std::string value = std::to_string(number);
    value.resize(offers_.at(number).value_bytes, '.');
    return value;
}

std::uint64_t Traffic::acknowledged_bytes_from(std::size_t number) const {
    std::uint64_t bytes = 0;
    for (; number < acknowledged_count_; ++number)
        bytes += offers_[number].value_bytes;
    return bytes;
}

Result<void> Traffic::on_acknowledged(std::size_t number, std::uint64_t offset) {
    if (offset != number || number >= offers_.size())
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("message {} is acknowledged at offset {}", number, offset));
    while (acknowledged_count_ <= number)
        offers_[acknowledged_count_++].acknowledged_at = now_;
    return {};
}

Result<void> Traffic::on_received(std::uint64_t offset, const std::string& value) {
    if (offset > received_count_)
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("message {} is skipped", received_count_));
    if (offset >= offers_.size() || value != value_of(offset))
        return make_error(ErrorCode::DAMAGED,
                          fmt::format("offset {} holds another message", offset));
    received_count_ = std::max<std::size_t>(received_count_, offset + 1);
    return {};
}

void Traffic::on_settled() {
    if (std::exchange(settled_count_, received_count_) < received_count_) settled_at_ = now_;
}

MonoTime Traffic::producer_waits_since() const {
    return acknowledged_count_ < offers_.size() ? offers_[acknowledged_count_].at : NEVER;
}

MonoTime Traffic::consumer_waits_since() const {
    if (settled_count_ == offers_.size()) return NEVER;
    const Offer& awaited = offers_[settled_count_];
    return std::min(awaited.acknowledged_at, std::max(awaited.at, settled_at_));
}

}  // namespace mortar::sim
