// AbortList holds the aborted transactions of one partition, in the order of their markers.
// Shape: blocks of varints, the same in memory and on disk. A transaction takes about 5 bytes, or 12 among many producers, so a
//        list of millions is saved by copying it.
#pragma once

#include <vector>

#include "core/base/bytes.h"

namespace mortar {

struct AbortedTransaction {
    ProducerId producer_id;
    Sequence first;
    Sequence marker;
    bool operator==(const AbortedTransaction&) const = default;
};

class AbortList {
  public:
    static constexpr std::size_t BLOCK_ENTRY_COUNT = 64;

    // Its marker follows all earlier ones.
    void add(const AbortedTransaction& aborted);
    // Those that begin at or before `through`, and whose markers are at or after `from`.
    std::vector<AbortedTransaction> overlapping(Sequence from, Sequence through) const;
    bool covers(ProducerId producer_id, Sequence sequence) const;
    Sequence last_marker() const {
        return blocks_.empty() ? Sequence() : blocks_.back().newest.marker;
    }
    // Frees the blocks that have no later marker.
    void forget_through(Sequence trimmed);

    void encode(ByteWriter& writer) const;
    std::size_t encoded_bytes() const { return sizeof(count_) + packed_bytes_; }
    // Into an empty list. False if the bytes are invalid.
    bool decode(ByteReader& reader);

  private:
    struct Block {
        Sequence first;        // the lowest of its transactions
        Sequence first_ahead;  // the lowest of this and all later blocks
        AbortedTransaction newest = {};
        ByteVector packed = {};
    };
    // Stops and returns true as soon as `is_wanted` does.
    template <class Predicate>
    bool find_overlapping(Sequence from, Sequence through, const Predicate& is_wanted) const;
    std::vector<Block>::const_iterator first_reaching(Sequence sequence) const;

    std::vector<Block> blocks_;  // all but the last are full
    std::uint64_t count_ = 0;
    std::size_t packed_bytes_ = 0;
};

}  // namespace mortar
