// KeyMap maps the hashes of keys to their latest sequences, in bounded memory.
// Shape: many small tables with linear probing. Each grows by itself, so no insertion moves more than a few hundred KiB.
#pragma once

#include <optional>
#include <vector>

#include "core/base/hash.h"

namespace mortar {

class KeyMap {
  public:
    enum class Budget : std::uint8_t { KEEP, EXCEED };

    // key_count_max: how many keys there can be at most.
    KeyMap(std::uint64_t bytes_max, std::uint64_t key_count_max);

    // Sequences must ascend. False if there is no room for another key, or the sequence is 2^32 - 1 or more after the first.
    bool put(const Hash128& key, Sequence sequence, Budget budget);
    // Whether the key has a later sequence.
    bool supersedes(const Hash128& key, Sequence sequence) const;
    void prefetch(const Hash128& key) const;

    bool empty() const { return !base_; }
    std::uint64_t memory_bytes() const { return slot_count_ * sizeof(Slot); }

  private:
    struct Slot {
        Hash128 key = {};
        std::uint32_t distance = 0;  // from base_; 0 if the slot is free
    };
    struct Table {
        std::vector<Slot> slots;
        std::size_t key_count = 0;

        // Of the key, or of the free slot where it belongs.
        std::size_t index_of(const Hash128& key) const;
    };
    bool try_grow(Table& table, Budget budget);

    std::vector<Table> tables_;
    std::size_t table_slot_count_max_;
    std::uint64_t slot_count_ = 0;
    std::optional<Sequence> base_;
};

}  // namespace mortar
