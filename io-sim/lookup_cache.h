// LookupCache: the results of recent lookups, for tables that are read far more often than they change.
// Shape:  direct-mapped, so a key replaces another that has the same slot. Its owner clears it whenever a result may have changed.
// Copies: start empty, so a result may point into its owner.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

namespace mortar::sim {

template <class Key, class Value>
class LookupCache {
  public:
    LookupCache() = default;
    LookupCache(const LookupCache&) {}
    LookupCache& operator=(
        const LookupCache&) {  // NOLINT(bugprone-unhandled-self-assignment): it copies nothing
        clear();
        return *this;
    }
    ~LookupCache() = default;

    // The result lives until the next call.
    template <class LookUp>
    Value& get(const Key& key, const LookUp& look_up) {
        if (slots_.empty()) slots_.resize(SLOT_COUNT);
        Slot& slot = slots_[std::hash<Key>{}(key) % SLOT_COUNT];
        if (slot.generation != generation_ || slot.key != key) {
            slot.value = look_up();
            slot.key = key;
            slot.generation = generation_;
        }
        return slot.value;
    }
    void clear() { ++generation_; }

  private:
    static constexpr std::size_t SLOT_COUNT = 512;
    struct Slot {
        std::uint64_t generation = 0;
        Key key{};
        Value value{};
    };

    std::vector<Slot> slots_;
    std::uint64_t generation_ = 1;
};

}  // namespace mortar::sim
