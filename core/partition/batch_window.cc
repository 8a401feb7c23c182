#include "core/partition/batch_window.h"

#include <algorithm>
#include <numeric>

#include "core/base/varint.h"

namespace mortar {
namespace {

constexpr std::size_t USUAL_PACKED_BATCH_BYTES = 4;
constexpr unsigned GENERATION_SHIFT = 48;
constexpr std::uint64_t BATCH_NUMBER_MASK = (std::uint64_t{1} << 31) - 1;

std::uint32_t number_of(ProducerSeq seq) {
    return static_cast<std::uint32_t>((seq.value - 1) & BATCH_NUMBER_MASK);
}

}  // namespace

std::uint16_t generation_of(ProducerSeq seq) {
    return static_cast<std::uint16_t>(seq.value >> GENERATION_SHIFT);
}

BatchVerdict BatchWindows::check(const BatchOrigin& origin, std::uint32_t count) const {
    using Kind = BatchVerdict::Kind;
    if (origin.producer_id == ProducerId(0)) return {Kind::NEXT};
    const BatchVerdict starts{Kind::NEXT,
                              ProducerSeq((std::uint64_t{origin.generation} << GENERATION_SHIFT) +
                                          origin.first_number + 1)};
    const Producer* found = find(origin.producer_id);
    if (found == nullptr) {
        // Taking a later batch first would lose the earlier one, if that was refused and is sent again.
        const bool may_start =
            origin.first_number == 0 || origin.resumes || origin.producer_id <= highest_forgotten_;
        return may_start ? starts : BatchVerdict{Kind::OUT_OF_ORDER};
    }
    const Batches batches = found->batches();
    const std::uint16_t generation = generation_of(found->newest.first_seq);
    if (origin.generation < generation) return {Kind::FENCED};
    if (origin.generation < found->marker_generation) return {Kind::FENCED};
    if (origin.generation > generation)
        return origin.first_number == 0 ? starts : BatchVerdict{Kind::OUT_OF_ORDER};
    for (const Batch& batch : batches) {
        if (number_of(batch.first_seq) == origin.first_number && batch.count == count)
            return {Kind::DUPLICATE, {}, batch.last};
    }
    const ProducerSeq next = found->newest.first_seq.plus(found->newest.count);
    if (number_of(next) != origin.first_number) return {Kind::OUT_OF_ORDER};
    return {Kind::NEXT, next};
}

std::vector<BatchWindows::Progress> BatchWindows::progress() const {
    std::vector<Progress> all;
    all.reserve(producers_.size());
    for (const std::uint32_t index : by_last_append()) {
        const Producer& producer = producers_[index];
        const Batch& batch = producer.newest;
        const ProducerSeq last = batch.first_seq.plus(batch.count - 1);
        if (producer.marker_generation > generation_of(last)) {
            all.push_back({producer.producer_id, producer.marker_generation, UINT32_MAX});
        } else {
            all.push_back({producer.producer_id, generation_of(last), number_of(last)});
        }
    }
    return all;
}

void BatchWindows::on_record(ProducerId producer_id, ProducerSeq producer_seq, Sequence sequence,
                             const BatchMark& mark, const TransactionIndex& transactions) {
    if (!mark.is_last) {
        unfinished_from_ = Sequence(sequence.value - mark.index);
        return;
    }
    unfinished_from_.reset();
    if (producer_id == ProducerId(0)) return;
    const Batch batch{ProducerSeq(producer_seq.value - mark.index), sequence, mark.index + 1};
    Producer& producer = touch(producer_id);
    Batches batches;
    if (producer.newest.first_seq.plus(producer.newest.count) == batch.first_seq)
        batches = producer.batches();
    if (batches.count == BATCH_WINDOW_COUNT) {
        std::shift_left(batches.all.begin(), batches.all.end(), 1);
        --batches.count;
    }
    batches.all[batches.count++] = batch;
    set_batches(producer, batches);
    while (producers_.size() > BATCH_PRODUCER_COUNT_MAX + transactions.open().size())
        forget_oldest(transactions);
}

void BatchWindows::on_marker(ProducerId producer_id, std::uint16_t generation) {
    unfinished_from_.reset();
    if (!knows(producer_id)) return;
    Producer& producer = touch(producer_id);
    producer.marker_generation = std::max(producer.marker_generation, generation);
}

// The retry of a forgotten producer would be stored twice, and its transaction would commit both copies.
void BatchWindows::forget_oldest(const TransactionIndex& transactions) {
    auto oldest = std::ranges::min_element(producers_, {}, &Producer::touched);
    if (transactions.find_open(oldest->producer_id) != nullptr) {
        for (const std::uint32_t index : by_last_append()) {
            oldest = producers_.begin() + index;
            if (transactions.find_open(oldest->producer_id) == nullptr) break;
            touch(oldest->producer_id);
        }
    }
    highest_forgotten_ = std::max(highest_forgotten_, oldest->producer_id);
    if (oldest->older != nullptr) --older_block_count_;
    producers_.erase(oldest);
}

void BatchWindows::forget_idle(Sequence through, const TransactionIndex& transactions) {
    const std::size_t count = std::erase_if(producers_, [&](const Producer& producer) {
        const bool is_idle = producer.newest.last <= through &&
                             transactions.find_open(producer.producer_id) == nullptr;
        if (is_idle && producer.older != nullptr) --older_block_count_;
        return is_idle;
    });
    if (count > 0) producers_.shrink_to_fit();
}

std::size_t BatchWindows::memory_bytes() const {
    constexpr std::size_t ALLOCATION_BYTES = 16;
    return producers_.capacity() * sizeof(Producer) +
           older_block_count_ * (sizeof(OlderBatches) + ALLOCATION_BYTES);
}

const BatchWindows::Producer* BatchWindows::find(ProducerId producer_id) const {
    const auto at = std::ranges::lower_bound(producers_, producer_id, {}, &Producer::producer_id);
    return at != producers_.end() && at->producer_id == producer_id ? &*at : nullptr;
}

BatchWindows::Producer& BatchWindows::touch(ProducerId producer_id) {
    if (last_touched_ == UINT32_MAX) {
        last_touched_ = 0;
        for (const std::uint32_t index : by_last_append())
            producers_[index].touched = ++last_touched_;
    }
    auto at = std::ranges::lower_bound(producers_, producer_id, {}, &Producer::producer_id);
    if (at == producers_.end() || at->producer_id != producer_id) {
        const std::ptrdiff_t index = at - producers_.begin();
        // Doubling would waste up to half of the memory.
        if (producers_.size() == producers_.capacity())
            producers_.reserve(producers_.size() + producers_.size() / 8 + 1);
        at = producers_.insert(producers_.begin() + index, {producer_id});
    }
    at->touched = ++last_touched_;
    return *at;
}

void BatchWindows::set_batches(Producer& producer, const Batches& batches) {
    producer.older_count = static_cast<std::uint8_t>(batches.count - 1);
    producer.newest = batches.all[producer.older_count];
    if (producer.older_count == 0) return;
    if (producer.older == nullptr) {
        producer.older = std::make_unique<OlderBatches>();
        ++older_block_count_;
    }
    std::copy_n(batches.all.begin(), producer.older_count, producer.older->begin());
}

BatchWindows::Batches BatchWindows::Producer::batches() const {
    Batches batches;
    if (older_count > 0) std::copy_n(older->begin(), older_count, batches.all.begin());
    batches.all[older_count] = newest;
    batches.count = newest.count == 0 ? 0 : older_count + std::size_t{1};
    return batches;
}

std::vector<std::uint32_t> BatchWindows::by_last_append() const {
    std::vector<std::uint32_t> indexes(producers_.size());
    std::iota(indexes.begin(), indexes.end(), 0);
    std::ranges::sort(indexes, {}, [this](std::uint32_t i) { return producers_[i].touched; });
    return indexes;
}

std::size_t BatchWindows::Batches::count_through(Sequence last) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(*this, last, {}, &Batch::last) -
                                    begin());
}

void BatchWindows::encode(ByteWriter& writer, Sequence last, WindowEncoding encoding) const {
    writer.id(highest_forgotten_);
    writer.u32(
        static_cast<std::uint32_t>(std::ranges::count_if(producers_, [last](const Producer& each) {
            return each.batches().count_through(last) > 0;
        })));
    for (const std::uint32_t index : by_last_append()) {
        const Batches batches = producers_[index].batches();
        const std::size_t count = batches.count_through(last);
        if (count == 0) continue;
        writer.id(producers_[index].producer_id);
        writer.u8(static_cast<std::uint8_t>(count));
        batches.encode(writer, count, encoding);
    }
}

void BatchWindows::Batches::encode(ByteWriter& writer, std::size_t first_count,
                                   WindowEncoding encoding) const {
    if (encoding == WindowEncoding::PLAIN) {
        for (const Batch& batch : std::span(all).first(first_count)) {
            writer.id(batch.first_seq);
            writer.id(batch.last);
            writer.u32(batch.count);
        }
        return;
    }
    write_varint(writer, all.front().first_seq.value);
    Sequence previous;
    for (const Batch& batch : std::span(all).first(first_count)) {
        write_varint(writer, batch.last.value - previous.value);
        write_varint(writer, batch.count);
        previous = batch.last;
    }
}

BatchWindows::Batch BatchWindows::Batches::decode_next(ByteReader& reader,
                                                       WindowEncoding encoding) const {
    if (encoding == WindowEncoding::PLAIN)
        return {reader.id<ProducerSeq>(), reader.id<Sequence>(), reader.u32()};
    const Batch previous =
        count == 0 ? Batch{ProducerSeq(read_varint(reader)), {}, 0} : all[count - 1];
    return {previous.first_seq.plus(previous.count), previous.last.plus(read_varint(reader)),
            static_cast<std::uint32_t>(read_varint(reader))};
}

std::size_t BatchWindows::encoded_bytes(Sequence last, WindowEncoding encoding) const {
    const std::size_t batch_bytes =
        encoding == WindowEncoding::PLAIN ? BATCH_BYTES : USUAL_PACKED_BATCH_BYTES;
    std::size_t bytes = 0;
    for (const Producer& producer : producers_) {
        const std::size_t count = producer.newest.last <= last
                                      ? producer.older_count + std::size_t{1}
                                      : producer.batches().count_through(last);
        if (count > 0) bytes += PRODUCER_BYTES + count * batch_bytes;
    }
    return bytes == 0 && highest_forgotten_ == ProducerId(0) ? 0 : HEAD_BYTES + bytes;
}

bool BatchWindows::decode(ByteReader& reader, WindowEncoding encoding) {
    highest_forgotten_ = reader.id<ProducerId>();
    const std::uint32_t producer_count = reader.u32();
    if (producer_count > BATCH_PRODUCER_COUNT_MAX + OPEN_TRANSACTION_COUNT_MAX) return false;
    producers_.reserve(producer_count);
    for (std::uint32_t i = 0; i < producer_count; ++i) {
        const auto producer_id = reader.id<ProducerId>();
        const std::size_t count = reader.u8();
        if (producer_id == ProducerId(0) || count == 0 || count > BATCH_WINDOW_COUNT) return false;
        Batches batches;
        while (batches.count < count) {
            const Batch batch = batches.decode_next(reader, encoding);
            if (batch.count == 0 || batch.count > batch.last.value ||
                (batches.count > 0 && batch.last <= batches.all[batches.count - 1].last))
                return false;
            batches.all[batches.count++] = batch;
        }
        producers_.push_back({.producer_id = producer_id, .touched = ++last_touched_});
        set_batches(producers_.back(), batches);
    }
    std::ranges::sort(producers_, {}, &Producer::producer_id);
    return !reader.failed() &&
           std::ranges::adjacent_find(producers_, {}, &Producer::producer_id) == producers_.end();
}

ByteVector BatchWindows::encode_generations(Sequence last) const {
    ByteVector bytes;
    ByteWriter writer(bytes);
    for (const std::uint32_t index : by_last_append()) {
        const Producer& producer = producers_[index];
        if (producer.marker_generation <= generation_of(producer.newest.first_seq) ||
            producer.batches().count_through(last) == 0)
            continue;
        writer.id(producer.producer_id);
        writer.u16(producer.marker_generation);
    }
    return bytes;
}

bool BatchWindows::decode_generations(ByteReader& reader) {
    while (!reader.failed() && reader.remaining() > 0) {
        const Producer* found = find(reader.id<ProducerId>());
        if (found == nullptr) return false;
        producers_[static_cast<std::size_t>(found - producers_.data())].marker_generation =
            reader.u16();
    }
    return !reader.failed();
}

BatchWindows BatchWindows::clone() const {
    BatchWindows copy;
    copy.producers_.reserve(producers_.size());
    for (const Producer& producer : producers_) {
        copy.producers_.push_back({.producer_id = producer.producer_id,
                                   .touched = producer.touched,
                                   .marker_generation = producer.marker_generation});
        copy.set_batches(copy.producers_.back(), producer.batches());
    }
    copy.last_touched_ = last_touched_;
    copy.highest_forgotten_ = highest_forgotten_;
    copy.unfinished_from_ = unfinished_from_;
    return copy;
}

}  // namespace mortar
