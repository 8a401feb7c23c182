#include "core/partition/batch_window.h"

#include <algorithm>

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
    const auto found = by_id_.find(origin.producer_id);
    if (found == by_id_.end()) {
        // Taking a later batch first would lose the earlier one, if that was refused and is sent again.
        const bool may_start =
            origin.first_number == 0 || origin.resumes || origin.producer_id <= highest_forgotten_;
        return may_start ? starts : BatchVerdict{Kind::OUT_OF_ORDER};
    }
    const std::vector<Batch>& batches = found->second->batches;
    const std::uint16_t generation = generation_of(batches.back().first_seq);
    if (origin.generation < generation) return {Kind::FENCED};
    if (origin.generation < found->second->marker_generation) return {Kind::FENCED};
    if (origin.generation > generation)
        return origin.first_number == 0 ? starts : BatchVerdict{Kind::OUT_OF_ORDER};
    for (const Batch& batch : batches) {
        if (number_of(batch.first_seq) == origin.first_number && batch.count == count)
            return {Kind::DUPLICATE, {}, batch.last};
    }
    const ProducerSeq next = batches.back().first_seq.plus(batches.back().count);
    if (number_of(next) != origin.first_number) return {Kind::OUT_OF_ORDER};
    return {Kind::NEXT, next};
}

std::vector<BatchWindows::Progress> BatchWindows::progress() const {
    std::vector<Progress> all;
    all.reserve(producers_.size());
    for (const Producer& producer : producers_) {
        const Batch& batch = producer.batches.back();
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
    std::vector<Batch>& batches = touch(producer_id).batches;
    if (!batches.empty() && batches.back().first_seq.plus(batches.back().count) != batch.first_seq)
        batches.clear();
    if (batches.size() == BATCH_WINDOW_COUNT) batches.erase(batches.begin());
    batches.push_back(batch);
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
    while (transactions.find_open(producers_.front().producer_id) != nullptr)
        touch(producers_.front().producer_id);
    highest_forgotten_ = std::max(highest_forgotten_, producers_.front().producer_id);
    by_id_.erase(producers_.front().producer_id);
    producers_.pop_front();
}

BatchWindows::Producer& BatchWindows::touch(ProducerId producer_id) {
    const auto [at, is_new] = by_id_.try_emplace(producer_id);
    if (is_new) {
        at->second = producers_.insert(producers_.end(), {producer_id, {}});
    } else {
        producers_.splice(producers_.end(), producers_, at->second);
    }
    return producers_.back();
}

std::size_t BatchWindows::Producer::batches_through(Sequence last) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(batches, last, {}, &Batch::last) -
                                    batches.begin());
}

void BatchWindows::encode(ByteWriter& writer, Sequence last, WindowEncoding encoding) const {
    writer.id(highest_forgotten_);
    writer.u32(static_cast<std::uint32_t>(std::ranges::count_if(
        producers_, [last](const Producer& each) { return each.batches_through(last) > 0; })));
    for (const Producer& producer : producers_) {
        const std::size_t count = producer.batches_through(last);
        if (count == 0) continue;
        writer.id(producer.producer_id);
        writer.u8(static_cast<std::uint8_t>(count));
        producer.encode_batches(writer, count, encoding);
    }
}

void BatchWindows::Producer::encode_batches(ByteWriter& writer, std::size_t count,
                                            WindowEncoding encoding) const {
    if (encoding == WindowEncoding::PLAIN) {
        for (const Batch& batch : std::span(batches).first(count)) {
            writer.id(batch.first_seq);
            writer.id(batch.last);
            writer.u32(batch.count);
        }
        return;
    }
    write_varint(writer, batches.front().first_seq.value);
    Sequence previous;
    for (const Batch& batch : std::span(batches).first(count)) {
        write_varint(writer, batch.last.value - previous.value);
        write_varint(writer, batch.count);
        previous = batch.last;
    }
}

BatchWindows::Batch BatchWindows::Producer::decode_next_batch(ByteReader& reader,
                                                              WindowEncoding encoding) const {
    if (encoding == WindowEncoding::PLAIN)
        return {reader.id<ProducerSeq>(), reader.id<Sequence>(), reader.u32()};
    const Batch previous =
        batches.empty() ? Batch{ProducerSeq(read_varint(reader)), {}, 0} : batches.back();
    return {previous.first_seq.plus(previous.count), previous.last.plus(read_varint(reader)),
            static_cast<std::uint32_t>(read_varint(reader))};
}

std::size_t BatchWindows::encoded_bytes(Sequence last, WindowEncoding encoding) const {
    const std::size_t batch_bytes =
        encoding == WindowEncoding::PLAIN ? BATCH_BYTES : USUAL_PACKED_BATCH_BYTES;
    std::size_t bytes = 0;
    for (const Producer& producer : producers_) {
        if (const std::size_t count = producer.batches_through(last); count > 0)
            bytes += PRODUCER_BYTES + count * batch_bytes;
    }
    return bytes == 0 && highest_forgotten_ == ProducerId(0) ? 0 : HEAD_BYTES + bytes;
}

bool BatchWindows::decode(ByteReader& reader, WindowEncoding encoding) {
    highest_forgotten_ = reader.id<ProducerId>();
    const std::uint32_t producer_count = reader.u32();
    if (producer_count > BATCH_PRODUCER_COUNT_MAX + OPEN_TRANSACTION_COUNT_MAX) return false;
    for (std::uint32_t i = 0; i < producer_count; ++i) {
        const auto producer_id = reader.id<ProducerId>();
        const std::size_t count = reader.u8();
        if (producer_id == ProducerId(0) || by_id_.contains(producer_id) || count == 0 ||
            count > BATCH_WINDOW_COUNT)
            return false;
        Producer& producer = touch(producer_id);
        std::vector<Batch>& batches = producer.batches;
        while (batches.size() < count) {
            const Batch batch = producer.decode_next_batch(reader, encoding);
            if (batch.count == 0 || batch.count > batch.last.value ||
                (!batches.empty() && batch.last <= batches.back().last))
                return false;
            batches.push_back(batch);
        }
    }
    return !reader.failed();
}

ByteVector BatchWindows::encode_generations(Sequence last) const {
    ByteVector bytes;
    ByteWriter writer(bytes);
    for (const Producer& producer : producers_) {
        if (producer.marker_generation <= generation_of(producer.batches.back().first_seq) ||
            producer.batches_through(last) == 0)
            continue;
        writer.id(producer.producer_id);
        writer.u16(producer.marker_generation);
    }
    return bytes;
}

bool BatchWindows::decode_generations(ByteReader& reader) {
    while (!reader.failed() && reader.remaining() > 0) {
        const auto found = by_id_.find(reader.id<ProducerId>());
        if (found == by_id_.end()) return false;
        found->second->marker_generation = reader.u16();
    }
    return !reader.failed();
}

BatchWindows BatchWindows::clone() const {
    BatchWindows copy;
    for (const Producer& producer : producers_)
        copy.touch(producer.producer_id) = producer;
    copy.highest_forgotten_ = highest_forgotten_;
    copy.unfinished_from_ = unfinished_from_;
    return copy;
}

}  // namespace mortar
