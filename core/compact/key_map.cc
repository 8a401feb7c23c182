#include "core/compact/key_map.h"

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

constexpr std::uint64_t TABLE_SLOT_COUNT = 16384;
constexpr std::size_t TABLE_SLOT_COUNT_MIN = 4;
constexpr std::size_t SLOTS_PER_CACHE_LINE = 3;
// Probing gets slow as a table fills, so it grows early while it may.
constexpr std::size_t GROWING_LOAD_PERCENT = 60;
constexpr std::size_t FULL_LOAD_PERCENT = 85;

// Maps a hash evenly to a number below `count`.
std::size_t scale_hash(std::uint32_t hash, std::size_t count) {
    return (std::uint64_t{hash} * count) >> 32;
}

// The operator of std::array calls memcmp.
bool is_same_hash(const Hash128& a, const Hash128& b) {
    return a[0] == b[0] && a[1] == b[1] && a[2] == b[2] && a[3] == b[3];
}

}  // namespace

KeyMap::KeyMap(std::uint64_t bytes_max, std::uint64_t key_count_max)
    : tables_(1 + std::min(bytes_max / sizeof(Slot), 2 * key_count_max) / TABLE_SLOT_COUNT),
      table_slot_count_max_(bytes_max / sizeof(Slot) / tables_.size()),
      slot_count_(tables_.size() * TABLE_SLOT_COUNT_MIN) {
    for (Table& table : tables_)
        table.slots.resize(TABLE_SLOT_COUNT_MIN);
}

bool KeyMap::put(const Hash128& key, Sequence sequence, Budget budget) {
    if (!base_) base_ = Sequence(sequence.value - 1);
    const std::uint64_t distance = sequence_distance(*base_, sequence);
    if (distance > UINT32_MAX) return false;
    Table& table = tables_[scale_hash(key[0], tables_.size())];
    std::size_t index = table.index_of(key);
    if (table.slots[index].distance == 0) {
        const auto would_exceed = [&table](std::size_t percent) {
            return (table.key_count + 1) * 100 > table.slots.size() * percent;
        };
        const bool is_full = would_exceed(FULL_LOAD_PERCENT);
        if (would_exceed(GROWING_LOAD_PERCENT) &&
            try_grow(table, is_full ? budget : Budget::KEEP)) {
            index = table.index_of(key);
        } else if (is_full) {
            return false;
        }
        ++table.key_count;
    }
    table.slots[index] = {key, static_cast<std::uint32_t>(distance)};
    return true;
}

bool KeyMap::supersedes(const Hash128& key, Sequence sequence) const {
    if (!base_) return false;
    const Table& table = tables_[scale_hash(key[0], tables_.size())];
    const std::uint32_t distance = table.slots[table.index_of(key)].distance;
    return distance != 0 && base_->plus(distance) > sequence;
}

void KeyMap::prefetch(const Hash128& key) const {
    const Table& table = tables_[scale_hash(key[0], tables_.size())];
    const std::size_t index = scale_hash(key[1], table.slots.size());
    __builtin_prefetch(&table.slots[index]);
    __builtin_prefetch(
        &table.slots[std::min(index + SLOTS_PER_CACHE_LINE, table.slots.size() - 1)]);
    // GCC would take this function for one without effect, and drop its calls.
    asm volatile("");
}

bool KeyMap::try_grow(Table& table, Budget budget) {
    std::size_t count = 2 * table.slots.size();
    if (budget == Budget::KEEP) count = std::min(count, table_slot_count_max_);
    if (count <= table.slots.size()) return false;
    const std::vector<Slot> old = std::exchange(table.slots, std::vector<Slot>(count));
    for (const Slot& slot : old) {
        if (slot.distance != 0) table.slots[table.index_of(slot.key)] = slot;
    }
    slot_count_ += count - old.size();
    return true;
}

std::size_t KeyMap::Table::index_of(const Hash128& key) const {
    std::size_t index = scale_hash(key[1], slots.size());
    while (slots[index].distance != 0 && !is_same_hash(slots[index].key, key))
        index = index + 1 == slots.size() ? 0 : index + 1;
    return index;
}

}  // namespace mortar
