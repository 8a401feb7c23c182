#include "core/partition/transaction_index.h"

#include <algorithm>

#include "core/base/assert.h"

namespace mortar {
namespace {

constexpr std::size_t OPEN_TRANSACTION_BYTES = 8 + 2 + 8 + 8;
// More markers than this are unreadable only while a log is replayed.
constexpr std::size_t ENDED_COUNT_MAX = 4 * OPEN_TRANSACTION_COUNT_MAX;
constexpr std::size_t IDLE_ENDED_COUNT_MAX = 64;

}  // namespace

void TransactionIndex::on_batch(const OpenTransaction& batch) {
    const Sequence first = first_of_.try_emplace(batch.producer_id, batch.first).first->second;
    open_[first] = {batch.producer_id, batch.generation, first, batch.last};
}

void TransactionIndex::on_marker(ProducerId producer_id, Sequence sequence, bool is_commit) {
    last_marker_ = sequence;
    const auto found = first_of_.find(producer_id);
    if (found == first_of_.end()) return;  // its batches are trimmed
    const Sequence first = found->second;
    MORTAR_ASSERT(open_.contains(first));
    if (first == open_.begin()->first) ended_.push_back({first, sequence});
    if (!is_commit) aborted_.add({producer_id, first, sequence});
    open_.erase(first);
    first_of_.erase(found);
    if (ended_.size() < ENDED_COUNT_MAX) return;
    // The older half becomes one long transaction, which can only delay the stable position.
    const auto kept = ended_.begin() + ENDED_COUNT_MAX / 2;
    kept->first = ended_.front().first;
    ended_.erase(ended_.begin(), kept);
}

void TransactionIndex::forget(Sequence readable, Sequence trimmed) {
    ended_.erase(ended_.cbegin(), first_ended_after(readable));
    if (ended_.capacity() > IDLE_ENDED_COUNT_MAX + 4 * ended_.size()) ended_.shrink_to_fit();
    aborted_.forget_through(trimmed);
}

Sequence TransactionIndex::stable_at(Sequence readable) const {
    const auto unreadable = first_ended_after(readable);
    if (unreadable == ended_.end() && open_.empty()) return readable;
    const Sequence first = unreadable != ended_.end() ? unreadable->first : open_.begin()->first;
    return std::min(readable, Sequence(first.value - 1));
}

std::vector<TransactionIndex::Ended>::const_iterator TransactionIndex::first_ended_after(
    Sequence sequence) const {
    return std::ranges::upper_bound(ended_, sequence, {}, &Ended::marker);
}

const OpenTransaction* TransactionIndex::find_open(ProducerId producer_id) const {
    const auto found = first_of_.find(producer_id);
    return found == first_of_.end() ? nullptr : &open_.find(found->second)->second;
}

TransactionIndex TransactionIndex::at_start(Sequence trimmed) const {
    TransactionIndex start;
    for (const auto& [first, each] : open_) {
        if (first > trimmed) break;
        start.on_batch({each.producer_id, each.generation, first, std::min(each.last, trimmed)});
    }
    return start;
}

void TransactionIndex::encode(ByteWriter& writer) const {
    writer.id(last_marker_);
    writer.u32(static_cast<std::uint32_t>(open_.size()));
    for (const auto& [first, each] : open_) {
        writer.id(each.producer_id);
        writer.u16(each.generation);
        writer.id(first);
        writer.id(each.last);
    }
    aborted_.encode(writer);
}

std::size_t TransactionIndex::encoded_bytes() const {
    if (is_empty()) return 0;
    return HEAD_BYTES + open_.size() * OPEN_TRANSACTION_BYTES + aborted_.encoded_bytes();
}

bool TransactionIndex::decode(ByteReader& reader, Sequence through) {
    MORTAR_ASSERT(is_empty());
    last_marker_ = reader.id<Sequence>();
    Sequence previous;
    for (std::uint32_t left = reader.u32(); left > 0; --left) {
        const OpenTransaction each{reader.id<ProducerId>(), reader.u16(), reader.id<Sequence>(),
                                   reader.id<Sequence>()};
        if (each.first <= previous || each.last < each.first || each.last > through ||
            first_of_.contains(each.producer_id))
            return false;
        on_batch(each);
        previous = each.first;
    }
    return aborted_.decode(reader) && aborted_.last_marker() <= last_marker_ &&
           last_marker_ <= through;
}

}  // namespace mortar
