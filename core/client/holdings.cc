#include "core/client/holdings.h"

#include <algorithm>

#include "core/base/assert.h"

namespace mortar::client {

void Holdings::assign(PartitionIndex partition, OwnershipEpoch ownership_epoch) {
    MORTAR_ASSERT(!owns(partition));
    partitions_[partition] = {ownership_epoch};
    const auto busy = std::count_if(deliveries_.begin(), deliveries_.end(), [&](const auto& entry) {
        return entry.second.partition == partition && counts_as_busy(entry.second);
    });
    partitions_[partition].busy_count = static_cast<std::size_t>(busy);
}

bool Holdings::owns(PartitionIndex partition, OwnershipEpoch ownership_epoch) const {
    const auto found = partitions_.find(partition);
    return found != partitions_.end() && found->second.ownership_epoch == ownership_epoch;
}

bool Holdings::is_busy(PartitionIndex partition) const {
    const auto found = partitions_.find(partition);
    return found != partitions_.end() && found->second.busy_count > 0;
}

std::vector<PartitionIndex> Holdings::partitions() const {
    std::vector<PartitionIndex> indexes;
    indexes.reserve(partitions_.size());
    for (const auto& [index, partition] : partitions_)
        indexes.push_back(index);
    return indexes;
}

std::vector<OwnershipEpoch> Holdings::ownership_epochs() const {
    std::vector<OwnershipEpoch> ownership_epochs;
    ownership_epochs.reserve(partitions_.size());
    for (const auto& [index, partition] : partitions_)
        ownership_epochs.push_back(partition.ownership_epoch);
    return ownership_epochs;
}

void Holdings::drop_queued(PartitionIndex partition) {
    for (auto& [delivery_id, delivery] : deliveries_) {
        if (delivery.partition == partition && delivery.stage == Delivery::Stage::QUEUED)
            delivery.stage = Delivery::Stage::DROPPED;
    }
}

void Holdings::release(PartitionIndex partition) {
    partitions_.erase(partition);
    std::erase_if(deliveries_, [&](const auto& entry) {
        const Delivery& delivery = entry.second;
        const bool ends =
            delivery.partition == partition && delivery.stage != Delivery::Stage::SETTLING;
        if (ends) forget(entry.first, delivery);
        return ends;
    });
}

Delivery* Holdings::add(DeliveryId delivery_id, const Delivery& delivery) {
    MORTAR_ASSERT(delivery.stage == Delivery::Stage::QUEUED);
    const auto [added, is_new] = deliveries_.emplace(delivery_id, delivery);
    if (!is_new) return nullptr;
    bytes_ += delivery.bytes;
    latest_[{delivery.partition, delivery.sequence}] = delivery_id;
    return &added->second;
}

Delivery* Holdings::find(DeliveryId delivery_id) {
    const auto found = deliveries_.find(delivery_id);
    return found != deliveries_.end() ? &found->second : nullptr;
}

Delivery* Holdings::find_unsettled(PartitionIndex partition, Sequence sequence) {
    const auto found = latest_.find({partition, sequence});
    if (found == latest_.end()) return nullptr;
    Delivery& delivery = deliveries_.at(found->second);
    const bool is_unsettled =
        delivery.stage == Delivery::Stage::QUEUED || delivery.stage == Delivery::Stage::IN_HAND;
    return is_unsettled ? &delivery : nullptr;
}

void Holdings::set_stage(Delivery& delivery, Delivery::Stage stage) {
    count_busy(delivery, false);
    delivery.stage = stage;
    count_busy(delivery, true);
}

void Holdings::erase(DeliveryId delivery_id) {
    const auto found = deliveries_.find(delivery_id);
    MORTAR_ASSERT(found != deliveries_.end());
    count_busy(found->second, false);
    forget(delivery_id, found->second);
    deliveries_.erase(found);
}

std::vector<DeliveryId> Holdings::in_hand() const {
    std::vector<DeliveryId> delivery_ids;
    for (const auto& [delivery_id, delivery] : deliveries_) {
        if (delivery.stage == Delivery::Stage::IN_HAND) delivery_ids.push_back(delivery_id);
    }
    return delivery_ids;
}

void Holdings::forget(DeliveryId delivery_id, const Delivery& delivery) {
    bytes_ -= delivery.bytes;
    const auto found = latest_.find({delivery.partition, delivery.sequence});
    if (found != latest_.end() && found->second == delivery_id) latest_.erase(found);
}

// covers TIM-09
std::vector<DeliveryId> Holdings::leases_to_renew(MonoTime now, Duration lease) const {
    std::map<PartitionIndex, Sequence> lowest;
    for (const auto& [delivery_id, delivery] : deliveries_) {
        if (delivery.stage != Delivery::Stage::QUEUED && delivery.stage != Delivery::Stage::IN_HAND)
            continue;
        const auto [entry, is_first] = lowest.emplace(delivery.partition, delivery.sequence);
        if (!is_first) entry->second = std::min(entry->second, delivery.sequence);
    }
    std::vector<DeliveryId> due;
    for (const auto& [delivery_id, delivery] : deliveries_) {
        const bool is_kept = delivery.stage == Delivery::Stage::IN_HAND ||
                             (delivery.stage == Delivery::Stage::QUEUED &&
                              lowest.at(delivery.partition) == delivery.sequence);
        if (is_kept && is_renewal_due(delivery.leased_at, now, lease) &&
            now - delivery.leased_at < lease)
            due.push_back(delivery_id);
    }
    return due;
}

bool Holdings::counts_as_busy(const Delivery& delivery) const {
    const bool is_with_somebody =
        delivery.stage == Delivery::Stage::IN_HAND || delivery.stage == Delivery::Stage::SETTLING;
    // One of an earlier ownership holds nothing up.
    return is_with_somebody && owns(delivery.partition, delivery.ownership_epoch);
}

void Holdings::count_busy(const Delivery& delivery, bool is_more) {
    if (!counts_as_busy(delivery)) return;
    std::size_t& busy_count = partitions_.at(delivery.partition).busy_count;
    MORTAR_ASSERT(is_more || busy_count > 0);
    busy_count = is_more ? busy_count + 1 : busy_count - 1;
}

}  // namespace mortar::client
