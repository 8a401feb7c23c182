#include "core/partition/abort_list.h"

#include <algorithm>

#include "core/base/varint.h"

#include "core/base/assert.h"

namespace mortar {
namespace {

// previous: in the same block, or all zeros.
void pack_abort(ByteVector& into, const AbortedTransaction& previous,
                const AbortedTransaction& aborted) {
    ByteWriter writer(into);
    write_varint(writer, aborted.producer_id.value ^ previous.producer_id.value);
    write_varint(writer, aborted.marker.value - previous.marker.value);
    write_varint(writer, aborted.marker.value - aborted.first.value);
}

AbortedTransaction unpack_abort(ByteReader& reader, const AbortedTransaction& previous) {
    const ProducerId producer_id(previous.producer_id.value ^ read_varint(reader));
    const Sequence marker(previous.marker.value + read_varint(reader));
    return {producer_id, Sequence(marker.value - read_varint(reader)), marker};
}

}  // namespace

void AbortList::add(const AbortedTransaction& aborted) {
    MORTAR_ASSERT(aborted.first < aborted.marker);
    MORTAR_ASSERT(last_marker() < aborted.marker);
    if (count_ % BLOCK_ENTRY_COUNT == 0) blocks_.push_back({aborted.marker, aborted.marker});
    Block& block = blocks_.back();
    packed_bytes_ -= block.packed.size();
    pack_abort(block.packed, block.newest, aborted);
    packed_bytes_ += block.packed.size();
    if (++count_ % BLOCK_ENTRY_COUNT == 0) block.packed.shrink_to_fit();
    block.newest = aborted;
    block.first = std::min(block.first, aborted.first);
    for (auto at = blocks_.rbegin(); at != blocks_.rend() && at->first_ahead > aborted.first; ++at)
        at->first_ahead = aborted.first;
}

template <class Predicate>
bool AbortList::find_overlapping(Sequence from, Sequence through,
                                 const Predicate& is_wanted) const {
    for (auto at = first_reaching(from); at != blocks_.end() && at->first_ahead <= through; ++at) {
        if (at->first > through) continue;
        AbortedTransaction each;
        for (ByteReader reader(at->packed); reader.remaining() > 0;) {
            each = unpack_abort(reader, each);
            if (each.first <= through && each.marker >= from && is_wanted(each)) return true;
        }
    }
    return false;
}

std::vector<AbortedTransaction> AbortList::overlapping(Sequence from, Sequence through) const {
    std::vector<AbortedTransaction> found;
    find_overlapping(from, through, [&found](const AbortedTransaction& each) {
        found.push_back(each);
        return false;
    });
    return found;
}

bool AbortList::covers(ProducerId producer_id, Sequence sequence) const {
    return find_overlapping(sequence, sequence, [producer_id](const AbortedTransaction& each) {
        return each.producer_id == producer_id;
    });
}

std::vector<AbortList::Block>::const_iterator AbortList::first_reaching(Sequence sequence) const {
    return std::ranges::partition_point(
        blocks_, [sequence](const Block& block) { return block.newest.marker < sequence; });
}

void AbortList::forget_through(Sequence trimmed) {
    if (blocks_.empty() || blocks_.front().newest.marker > trimmed) return;
    const auto kept = first_reaching(trimmed.next());
    for (auto at = blocks_.cbegin(); at != kept; ++at) {
        count_ -= std::min<std::uint64_t>(count_, BLOCK_ENTRY_COUNT);
        packed_bytes_ -= at->packed.size();
    }
    blocks_.erase(blocks_.cbegin(), kept);
    if (blocks_.size() < blocks_.capacity() / 4) blocks_.shrink_to_fit();
}

void AbortList::encode(ByteWriter& writer) const {
    writer.u64(count_);
    for (const Block& block : blocks_)
        writer.bytes(block.packed);
}

bool AbortList::decode(ByteReader& reader) {
    MORTAR_ASSERT(count_ == 0);
    AbortedTransaction previous;
    for (const std::uint64_t count = reader.u64(); count_ < count;) {
        const bool begins_block = count_ % BLOCK_ENTRY_COUNT == 0;
        const AbortedTransaction next =
            unpack_abort(reader, begins_block ? AbortedTransaction() : previous);
        if (reader.failed() || next.first >= next.marker || next.marker <= previous.marker)
            return false;
        add(next);
        previous = next;
    }
    return !reader.failed();
}

}  // namespace mortar
