// BlockCache holds the blocks that were fetched from the object store, and decides which of them give way to others.
// Shape:     blocks that no reader needs go first, and then those that were fetched ahead. A block that has a reader is kept for
//            reader_grace from its first read, and may then be cut down to what that reader needs next. So a thousand slow
//            readers each keep a part, where whole blocks would displace one another. A block that nobody has read yet is
//            kept for half of reader_idle, but only while the reader that asked for it may still come.
// Suspends:  nothing.
// Invariant: the blocks and the reservations stay within cache_bytes and within the room of the node's account. Only a block that
//            is alone may be larger.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <vector>

#include "core/base/memory_account.h"
#include "core/cold/cold_options.h"
#include "core/cold/object_format.h"

namespace mortar {

struct BlockRef {
    std::shared_ptr<const ObjectEntry> object;
    std::size_t index = 0;

    const BlockEntry& entry() const { return object->blocks[index]; }
    std::uint64_t memory_bytes() const;
    // A name never gets other bytes.
    bool operator<(const BlockRef& other) const {
        return std::tie(entry().first, object->name) <
               std::tie(other.entry().first, other.object->name);
    }
};

// What is known of a block's readers.
struct BlockDemand {
    std::uint32_t reader_count = 0;  // who waited for it, and have not reached its end
    Sequence position = {};          // where they read next
    std::uint32_t window = 0;        // of the read-ahead that asked for it, in blocks
    // Who waited for it, and has not asked for another block since it arrived. They may just be late.
    std::vector<std::weak_ptr<const void>> expected_readers = {};
    bool is_looked_up = false;  // a look-up may come back for it without waiting
};

class BlockCache {
  public:
    struct Slot {
        enum class Use : std::uint8_t { SPENT, AHEAD, WHOLE, CUT };

        BlockRef ref;
        ColdBlock data;
        BlockDemand demand;
        bool was_awaited = false;
        std::optional<Sequence> first_read = {};
        bool has_read_ahead = false;

        Use use = Use::SPENT;
        MonoTime listed_at = {};
        MonoTime used_at = {};
    };
    enum class Urgency : std::uint8_t { AHEAD, AWAITED };

    BlockCache(const Clock& clock, const ColdOptions& options,
               std::shared_ptr<MemoryAccount> account)
        : clock_(clock), options_(options), charge_(std::move(account), MemoryUse::OBJECT_CACHE) {}

    // Null unless it has that sequence of the block. Valid until the next change.
    Slot* find(const BlockRef& ref, Sequence sequence);
    Slot* find(const BlockRef& ref);
    // A reader has taken the records from `from` to before `next`.
    void on_read(const BlockRef& ref, Sequence from, Sequence next);
    // A reader needs a block that is not here, so it is not late for those that are.
    void on_missed(const std::shared_ptr<const void>& reader);

    // Makes room for a block that will be fetched. waiting_count: the readers whose blocks are not in the cache.
    bool reserve(std::uint64_t bytes, Urgency urgency, std::size_t waiting_count);
    void release(std::uint64_t bytes);
    // In the place of a reservation that was released.
    void insert(const BlockRef& ref, ColdBlock data, const BlockDemand& demand);
    // Drops what nobody has read for long.
    void expire();

    // The blocks that have a reader.
    std::size_t reader_count() const { return whole_.size() + cut_.size(); }
    std::uint64_t used_bytes() const { return charge_.bytes(); }
    bool is_empty() const { return slots_.empty(); }

  private:
    using Slots = std::list<Slot>;  // by listed_at

    Slots& list_of(Slot::Use use);
    void relist(Slots::iterator slot, Slot::Use use);
    void erase(Slots::iterator slot);
    bool fits(std::uint64_t bytes) const;
    bool free_unneeded(Urgency urgency);
    bool free_needed(std::size_t waiting_count);
    // The first whole block that may be cut down, or the end.
    Slots::iterator find_due_whole();
    // False if that would free too little.
    bool cut(Slots::iterator slot, std::uint64_t bytes);

    const Clock& clock_;
    const ColdOptions& options_;
    MemoryCharge charge_;
    std::uint64_t reserved_bytes_ = 0;
    std::uint64_t cut_bytes_ = 0;
    Slots spent_;
    Slots ahead_;
    Slots whole_;
    Slots cut_;
    std::map<BlockRef, Slots::iterator> slots_;
};

}  // namespace mortar
