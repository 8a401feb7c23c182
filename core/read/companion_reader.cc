#include "core/read/companion_reader.h"

#include <fmt/format.h>

#include <algorithm>

namespace mortar {
namespace {

constexpr std::size_t SEEN_CHUNK_COUNT_MAX = 32'768;
// A result is copied if it would keep so many times its size in memory.
constexpr std::size_t PINNED_FACTOR_MAX = 4;
// For a reader that wants fewer. More would push the other partitions out of the cache.
constexpr std::uint64_t DECODED_AHEAD_COUNT = 256;

Error missing_chunk(const PassPlace& place) {
    return make_error(ErrorCode::QUORUM_LOST,
                      fmt::format("log {} lacks a chunk of compaction pass {} at present: retry",
                                  log_name(place.log), place.pass));
}

// Appends the chunk's survivors, and gaps for its other sequences.
Result<void> tile_chunk(const Record& chunk, RecordBatch& into) {
    RecordBatch survivors;
    const ChunkHead head = MORTAR_TRY(decode_chunk(chunk, survivors));
    Sequence next = head.first;
    for (const Record& survivor : survivors.records) {
        if (next < survivor.sequence)
            into.records.push_back(
                gap_record(next, Sequence(survivor.sequence.value - 1), head.leader_epoch));
        into.records.push_back(survivor);
        next = survivor.last().next();
    }
    if (next <= head.last) into.records.push_back(gap_record(next, head.last, head.leader_epoch));
    std::ranges::move(survivors.owners, std::back_inserter(into.owners));
    into.pinned_bytes += survivors.pinned_bytes;
    return {};
}

RecordBatch wanted_part(const RecordBatch& all, const WantedRecords& wanted) {
    const auto first = std::ranges::lower_bound(all.records, wanted.from, {}, &Record::last);
    auto end = first;
    std::uint64_t count = 0;
    std::size_t bytes = 0;
    for (; end != all.records.end() && end->sequence <= wanted.through; ++end) {
        if (end->kind == RecordKind::GAP) continue;
        if (count > 0 && (count == wanted.count_max || bytes >= wanted.bytes_max)) break;
        ++count;
        bytes += record_bytes(*end);
    }
    RecordBatch part{{first, end}, all.owners, all.pinned_bytes};
    if (bytes * PINNED_FACTOR_MAX < part.pinned_bytes) own_alone(part, bytes);
    return part;
}

}  // namespace

Record gap_record(Sequence first, Sequence last, LeaderEpoch leader_epoch) {
    Record gap;
    gap.kind = RecordKind::GAP;
    gap.sequence = first;
    gap.span = sequence_distance(first, last) + 1;
    gap.leader_epoch = leader_epoch;
    return gap;
}

Result<RecordBatch> CompanionReader::read(Fiber& fiber, const PassPlace& place,
                                          const WantedRecords& wanted) {
    std::optional<Decoded> cached = take_cached(place, wanted.from);
    Decoded decoded = cached ? std::move(*cached) : MORTAR_TRY(load(fiber, place, wanted));
    RecordBatch part = wanted_part(decoded.batch, wanted);
    // A reader that is limited by its count may use only the first of the records.
    if (part.records.back().last() < decoded.last.sequence || wanted.count_max != UINT64_MAX)
        put_cached(std::move(decoded));
    return part;
}

Result<CompanionReader::Decoded> CompanionReader::load(Fiber& fiber, const PassPlace& place,
                                                       const WantedRecords& wanted) {
    const Sequence position = MORTAR_TRY(search(fiber, place, wanted.from));
    RecordBatch batch = MORTAR_TRY(read_chunks(fiber, place, position, wanted.bytes_max));
    const std::vector<Record> chunks = std::exchange(batch.records, {});
    Sequence next = wanted.from;
    for (const Record& chunk : chunks) {
        const ChunkHead head = MORTAR_TRY(chunk_head_of(chunk));
        if (head.pass != place.pass || next < head.first || head.last < next) break;
        remember(place.log, head, chunk.sequence);
        MORTAR_TRY(tile_chunk(chunk, batch));
        next = head.last.next();
        // Every other record may be a gap.
        if (batch.records.size() / 2 >= std::max(wanted.count_max, DECODED_AHEAD_COUNT)) break;
    }
    if (batch.records.empty()) {
        // The empty chunks that stand in for lost ones may divide their range differently.
        std::erase_if(seen_, [&place](const auto& each) { return each.first.is_in(place); });
        return missing_chunk(place);
    }
    return Decoded{{place.log, place.pass, Sequence(next.value - 1)}, std::move(batch)};
}

// The only chunk that can hold the sequence. Chunks ascend by their pass, and then by their sequences.
Result<Sequence> CompanionReader::search(Fiber& fiber, PassPlace place, Sequence sequence) {
    narrow(place, sequence);
    // Most readers without a history start at the beginning.
    for (Sequence probe = place.first; place.first < place.last;
         probe = place.first.plus(sequence_distance(place.first, place.last) / 2)) {
        const RecordBatch read = MORTAR_TRY(read_chunks(fiber, place, probe, 1));
        const ChunkHead head = MORTAR_TRY(chunk_head_of(read.records.front()));
        if (head.pass == place.pass) remember(place.log, head, probe);
        if (std::pair(head.pass, head.last) < std::pair(place.pass, sequence)) {
            place.first = probe.next();
        } else {
            place.last = probe;
        }
        fiber.scheduler().yield_if_due(fiber);
    }
    return place.first;
}

void CompanionReader::narrow(PassPlace& place, Sequence sequence) const {
    const auto later = seen_.lower_bound({place.log, place.pass, sequence});
    if (later != seen_.end() && later->first.is_in(place)) {
        place.last = std::min(place.last, later->second.position);
        if (later->second.first <= sequence) place.first = std::max(place.first, place.last);
    }
    if (later == seen_.begin()) return;
    const auto& [last, earlier] = *std::prev(later);
    if (!last.is_in(place)) return;
    place.first = std::max(place.first, earlier.position.next());
    if (last.sequence.next() == sequence) place.last = place.first;
}

Result<RecordBatch> CompanionReader::read_chunks(Fiber& fiber, const PassPlace& place,
                                                 Sequence position, std::uint64_t bytes_max) {
    Partition* companion = partitions_.find(place.log);
    if (companion == nullptr || companion->is_quarantined() || companion->is_closed())
        return missing_chunk(place);
    const Sequence through = std::min(place.last, companion->flushed());
    if (position > through) return missing_chunk(place);
    ++log_read_count_;
    return companion->read(fiber, position, through, bytes_max);
}

void CompanionReader::remember(PartitionKey log, const ChunkHead& head, Sequence position) {
    const Address last{log, head.pass, head.last};
    if (!seen_.try_emplace(last, SeenChunk{head.first, position}).second) return;
    seen_order_.push_back(last);
    if (seen_order_.size() <= SEEN_CHUNK_COUNT_MAX) return;
    seen_.erase(seen_order_.front());
    seen_order_.pop_front();
}

std::size_t CompanionReader::Decoded::memory_bytes() const {
    return sizeof(Decoded) + batch.pinned_bytes + batch.records.capacity() * sizeof(Record);
}

std::optional<CompanionReader::Decoded> CompanionReader::take_cached(const PassPlace& place,
                                                                     Sequence sequence) {
    const auto found = cached_by_last_.lower_bound({place.log, place.pass, sequence});
    if (found == cached_by_last_.end() || !found->first.is_in(place) ||
        found->second->batch.records.front().sequence > sequence)
        return std::nullopt;
    return remove(found->second);
}

void CompanionReader::put_cached(Decoded decoded) {
    if (decoded.memory_bytes() > cache_bytes_ / 2) return;
    const Address last = decoded.last;
    const Address first{last.log, last.pass, decoded.batch.records.front().sequence};
    // Those that end inside it would hide it from take_cached.
    for (auto other = cached_by_last_.lower_bound(first);
         other != cached_by_last_.end() && other->first <= last;)
        remove((other++)->second);
    cached_bytes_ += decoded.memory_bytes();
    cached_by_last_.emplace(last, cache_.insert(cache_.end(), std::move(decoded)));
    while (cached_bytes_ > cache_bytes_)
        remove(cache_.begin());
}

CompanionReader::Decoded CompanionReader::remove(Cache::iterator cached) {
    Decoded decoded = std::move(*cached);
    cached_bytes_ -= decoded.memory_bytes();
    cached_by_last_.erase(decoded.last);
    cache_.erase(cached);
    return decoded;
}

}  // namespace mortar
