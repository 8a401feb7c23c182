#include "core/meta/group_id_pool.h"

namespace mortar {

void GroupIdPool::on_ledger_ended(std::uint64_t first_generation) {
    std::erase_if(resting_, [=](const auto& each) { return each.second + 1 < first_generation; });
}

std::optional<GroupId> GroupIdPool::next_free(const IsInUse& is_in_use) const {
    for (std::uint32_t step = 0; step < UINT16_MAX; ++step) {
        const GroupId id(static_cast<std::uint16_t>((last_taken_.value + step) % UINT16_MAX + 1));
        if (!resting_.contains(id) && !is_in_use(id)) return id;
    }
    return std::nullopt;
}

void GroupIdPool::encode(ByteWriter& writer) const {
    writer.id(last_taken_);
    writer.u16(static_cast<std::uint16_t>(resting_.size()));
    for (const auto& [group_id, generation] : resting_) {
        writer.id(group_id);
        writer.u64(generation);
    }
}

void GroupIdPool::decode(ByteReader& reader) {
    last_taken_ = reader.id<GroupId>();
    for (std::uint16_t left = reader.u16(); left > 0 && !reader.failed(); --left) {
        const auto group_id = reader.id<GroupId>();
        resting_[group_id] = reader.u64();
    }
}

}  // namespace mortar
