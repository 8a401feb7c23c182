#include "core/log/tail_cache.h"

#include <algorithm>

namespace mortar {
namespace {

Result<Record> parse_cached(Sequence sequence, ByteSpan bytes) {
    Result<Record> record = parse_record(bytes);
    if (!record.ok() || record->sequence == sequence) return record;
    return make_error(ErrorCode::CHECKSUM_MISMATCH, "tail cache: wrong record");
}

}  // namespace

TailBudget::Place TailBudget::add(TailCache& cache, std::uint64_t bytes) {
    const Place place = held_.insert(held_.end(), {&cache, bytes});
    bytes_ += bytes;
    // The oldest of all is the oldest of its own cache.
    while (bytes_ > bytes_max_ && held_.begin() != place)
        held_.front().cache->drop_oldest();
    return place;
}

void TailBudget::remove(Place place) {
    bytes_ -= place->bytes;
    held_.erase(place);
}

TailCache::~TailCache() {
    for (const Held& held : held_)
        budget_->remove(held.place);
}

void TailCache::drop_oldest() {
    Held& oldest = held_.front();
    bytes_ -= oldest.chunk->capacity;
    budget_->remove(oldest.place);
    writer_.let_go(*oldest.chunk);
    held_.pop_front();
}

void TailCache::add(Sequence first, Sequence last, const LogWriter::Appended& appended) {
    MORTAR_ASSERT(held_.empty() || held_.back().records.back().last.next() == first);
    if (held_.empty() || held_.back().chunk != appended.chunk) {
        const std::uint64_t chunk_bytes = appended.chunk->capacity;
        while (!held_.empty() && bytes_ + chunk_bytes > bytes_max_)
            drop_oldest();
        const TailBudget::Place place = budget_->add(*this, chunk_bytes);
        held_.push_back({appended.chunk, first, {}, place});
        bytes_ += chunk_bytes;
    }
    held_.back().records.push_back({appended.bytes, last});
}

bool TailCache::holds(Sequence sequence) const {
    return !held_.empty() && sequence >= held_.front().first &&
           sequence <= held_.back().records.back().last;
}

TailCache::Position TailCache::find(Sequence sequence) const {
    MORTAR_ASSERT(holds(sequence));
    const auto held = std::ranges::upper_bound(held_, sequence, {}, &Held::first) - 1;
    const std::vector<Cached>& records = held->records;
    const auto index = static_cast<std::size_t>(
        std::ranges::lower_bound(records, sequence, {}, &Cached::last) - records.begin());
    return {held, index, index == 0 ? held->first : records[index - 1].last.next()};
}

void TailCache::cut(Sequence last) {
    while (!held_.empty() && held_.back().first > last) {
        bytes_ -= held_.back().chunk->capacity;
        budget_->remove(held_.back().place);
        writer_.let_go(*held_.back().chunk);
        held_.pop_back();
    }
    if (!held_.empty() && holds(last)) {
        held_.back().records.resize(find(last).index + 1);
        MORTAR_ASSERT(held_.back().records.back().last == last);
    }
}

Result<RecordBatch> TailCache::read(Sequence from, Sequence last, std::uint64_t bytes_max) const {
    RecordBatch batch;
    const auto take = [&batch](Sequence sequence, const Cached& record,
                               const std::shared_ptr<WriteChunk>& chunk) -> Result<void> {
        batch.add(MORTAR_TRY(parse_cached(sequence, record.bytes)), chunk, chunk->capacity);
        return {};
    };
    MORTAR_TRY(read_each(from, last, bytes_max, take));
    return batch;
}

Result<RecordBytes> TailCache::read_bytes(Sequence from, Sequence last, std::uint64_t bytes_max,
                                          Sequence synced) const {
    RecordBytes records;
    const auto take = [&records, synced](Sequence sequence, const Cached& record,
                                         const std::shared_ptr<WriteChunk>& chunk) -> Result<void> {
        if (sequence <= synced) MORTAR_TRY(parse_cached(sequence, record.bytes));
        records.add(sequence, record.last, record.bytes, chunk);
        return {};
    };
    MORTAR_TRY(read_each(from, last, bytes_max, take));
    return records;
}

template <class Take>
Result<void> TailCache::read_each(Sequence from, Sequence last, std::uint64_t bytes_max,
                                  const Take& take) const {
    std::uint64_t bytes = 0;
    for (Position at = find(from); at.held != held_.end(); ++at.held, at.index = 0) {
        for (const Cached& record : std::span(at.held->records).subspan(at.index)) {
            if (at.first > last || (bytes >= bytes_max && bytes > 0)) return {};
            MORTAR_TRY(take(at.first, record, at.held->chunk));
            bytes += record.bytes.size();
            at.first = record.last.next();
        }
    }
    return {};
}

}  // namespace mortar
