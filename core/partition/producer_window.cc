#include "core/partition/producer_window.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/base/hash.h"

namespace mortar {
namespace {

constexpr std::size_t CHECKED_FROM_BYTES = 4 + 1 + 4;  // magic, version, crc32c
constexpr std::size_t HEAD_BYTES = CHECKED_FROM_BYTES + 8 + 4;
constexpr std::size_t ENTRY_BYTES = 8 + 8 + 4;  // of a producer, and of a run

Error damaged(std::string_view path, std::string_view what) {
    return make_error(ErrorCode::DAMAGED, std::string(path).append(": ").append(what));
}

}  // namespace

WindowVerdict ProducerWindows::check(ProducerId producer_id, ProducerSeq producer_seq) const {
    using Kind = WindowVerdict::Kind;
    if (producer_id == ProducerId(0)) return {Kind::NEXT, {}, {}};
    const auto found = by_id_.find(producer_id);
    if (found == by_id_.end())
        return {producer_seq == ProducerSeq(1) ? Kind::NEXT : Kind::EXPIRED, {}, {}};
    const Producer& producer = *found->second;
    const ProducerSeq expected = producer.last_seq.next();
    if (producer_seq == expected) return {Kind::NEXT, {}, {}};
    if (producer_seq > expected) return {Kind::GAP, {}, expected};
    if (producer_seq < producer.runs.front().first_seq) return {Kind::EXPIRED, {}, {}};
    const auto behind =
        std::upper_bound(producer.runs.begin(), producer.runs.end(), producer_seq,
                         [](ProducerSeq wanted, const Run& run) { return wanted < run.first_seq; });
    const Run& run = *std::prev(behind);
    MORTAR_ASSERT(producer_seq.value - run.first_seq.value < run.count);
    return {Kind::DUPLICATE, run.first_sequence.plus(producer_seq.value - run.first_seq.value), {}};
}

void ProducerWindows::on_record(ProducerId producer_id, ProducerSeq producer_seq,
                                Sequence sequence) {
    if (producer_id == ProducerId(0)) return;
    const auto found = by_id_.find(producer_id);
    if (found != by_id_.end()) {
        producers_.splice(producers_.end(), producers_, found->second);
    } else {
        producers_.push_back({producer_id, {}, 0, {}});
        by_id_.emplace(producer_id, std::prev(producers_.end()));
    }
    remember(producers_.back(), producer_seq, sequence);
    if (producers_.size() <= PRODUCER_COUNT_MAX) return;
    by_id_.erase(producers_.front().producer_id);
    producers_.pop_front();
}

void ProducerWindows::on_record(const Record& record, Sequence sequence) {
    if (const std::optional<BatchMark> mark = batch_mark_of(record))
        return batches_.on_record(record.producer_id, record.producer_seq, sequence, *mark);
    batches_.on_other_record();
    on_record(record.producer_id, record.producer_seq, sequence);
}

void ProducerWindows::remember(Producer& producer, ProducerSeq producer_seq, Sequence sequence) {
    if (!producer.runs.empty() && producer_seq != producer.last_seq.next()) {
        producer.runs.clear();
        producer.remembered_count = 0;
    }
    producer.last_seq = producer_seq;
    ++producer.remembered_count;
    if (!producer.runs.empty() &&
        producer.runs.back().first_sequence.plus(producer.runs.back().count) == sequence) {
        ++producer.runs.back().count;
    } else {
        producer.runs.push_back({producer_seq, sequence, 1});
    }
    if (producer.remembered_count <= PRODUCER_WINDOW_COUNT) return;
    Run& oldest = producer.runs.front();
    --producer.remembered_count;
    oldest.first_seq = oldest.first_seq.next();
    oldest.first_sequence = oldest.first_sequence.next();
    if (--oldest.count == 0) producer.runs.pop_front();
}

ByteVector ProducerWindows::encode(Sequence through, ByteVector buffer) const {
    return encode_runs(through, false, PRODUCER_WINDOW_COUNT, std::move(buffer));
}

ByteVector ProducerWindows::encode_through(Sequence last, std::size_t runs_max,
                                           ByteVector buffer) const {
    return encode_runs(last, true, runs_max, std::move(buffer));
}

ByteVector ProducerWindows::encode_runs(Sequence through, bool ends_there, std::size_t runs_max,
                                        ByteVector file) const {
    MORTAR_ASSERT(file.empty());
    const auto available_runs = [&](const Producer& producer) {
        return ends_there ? producer.runs_through(through) : producer.runs.size();
    };
    std::size_t size_bytes = HEAD_BYTES;
    std::uint32_t producer_count = 0;
    for (const Producer& producer : producers_) {
        const std::size_t count = std::min(available_runs(producer), runs_max);
        if (count == 0) continue;
        size_bytes += ENTRY_BYTES * (1 + count);
        ++producer_count;
    }
    file.reserve(size_bytes + batches_.encoded_bytes(through));
    ByteWriter writer(file);
    writer.bytes(as_byte_span(PRODUCER_WINDOWS_MAGIC));
    writer.u8(PRODUCER_WINDOWS_VERSION);
    writer.u32(0);
    writer.id(through);
    writer.u32(producer_count);
    for (const Producer& producer : producers_) {
        const std::size_t available = available_runs(producer);
        const std::size_t count = std::min(available, runs_max);
        if (count == 0) continue;
        const auto end = producer.runs.begin() + static_cast<std::ptrdiff_t>(available);
        const Run& newest = *std::prev(end);
        std::uint32_t newest_count = newest.count;
        const std::uint64_t distance = sequence_distance(newest.first_sequence, through);
        if (ends_there && distance < newest_count)
            newest_count = static_cast<std::uint32_t>(distance + 1);
        writer.id(producer.producer_id);
        writer.id(newest.first_seq.plus(newest_count - 1));
        writer.u32(static_cast<std::uint32_t>(count));
        // There may be four million runs.
        std::size_t at = writer.size();
        writer.zeros(ENTRY_BYTES * count);
        for (auto run = end - static_cast<std::ptrdiff_t>(count); run != end; ++run) {
            store_be(&file[at], run->first_seq.value);
            store_be(&file[at + 8], run->first_sequence.value);
            store_be(&file[at + 16], &*run == &newest ? newest_count : run->count);
            at += ENTRY_BYTES;
        }
    }
    batches_.encode(writer, through);
    store_be(file.data() + CHECKED_FROM_BYTES - sizeof(std::uint32_t),
             crc32c(ByteSpan(file).subspan(CHECKED_FROM_BYTES)));
    return file;
}

std::size_t ProducerWindows::Producer::runs_through(Sequence last) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(runs, last, {}, &Run::first_sequence) -
                                    runs.begin());
}

std::size_t ProducerWindows::bytes_through(Sequence last) const {
    std::size_t size_bytes = HEAD_BYTES;
    for (const Producer& producer : producers_) {
        if (const std::size_t count = producer.runs_through(last); count > 0)
            size_bytes += ENTRY_BYTES * (1 + count);
    }
    return size_bytes + batches_.encoded_bytes(last);
}

void ProducerWindows::for_each_run(const std::function<void(const RunView& run)>& see) const {
    for (const Producer& producer : producers_) {
        for (const Run& run : producer.runs)
            see({producer.producer_id, run.first_seq, run.first_sequence, run.count});
    }
}

Result<ProducerWindows::Decoded> ProducerWindows::decode(ByteSpan file, std::string_view path) {
    ByteReader reader(file);
    const ByteSpan magic = reader.bytes(PRODUCER_WINDOWS_MAGIC.size());
    const std::uint8_t version = reader.u8();
    const std::uint32_t checksum = reader.u32();
    if (reader.failed() || as_string_view(magic) != PRODUCER_WINDOWS_MAGIC)
        return damaged(path, "no producer window file");
    if (version != PRODUCER_WINDOWS_VERSION) {
        return make_error(ErrorCode::UNSUPPORTED_FORMAT,
                          std::string(path)
                              .append(": producer windows of version ")
                              .append(std::to_string(version)));
    }
    if (crc32c(file.subspan(CHECKED_FROM_BYTES)) != checksum)
        return damaged(path, "wrong checksum");

    Decoded decoded;
    decoded.through = reader.id<Sequence>();
    const std::uint32_t producer_count = reader.u32();
    if (producer_count > PRODUCER_COUNT_MAX) return damaged(path, "too many producers");
    for (std::uint32_t i = 0; i < producer_count; ++i) {
        Producer producer;
        producer.producer_id = reader.id<ProducerId>();
        producer.last_seq = reader.id<ProducerSeq>();
        const std::uint32_t run_count = reader.u32();
        if (reader.failed() || run_count == 0 || run_count > PRODUCER_WINDOW_COUNT)
            return damaged(path, "bad run count");
        for (std::uint32_t r = 0; r < run_count; ++r) {
            Run run;
            run.first_seq = reader.id<ProducerSeq>();
            run.first_sequence = reader.id<Sequence>();
            run.count = reader.u32();
            const bool dense =
                producer.runs.empty() ||
                run.first_seq == producer.runs.back().first_seq.plus(producer.runs.back().count);
            if (run.count == 0 || run.count > PRODUCER_WINDOW_COUNT || !dense)
                return damaged(path, "bad run");
            producer.remembered_count += run.count;
            producer.runs.push_back(run);
        }
        const Run& last = producer.runs.back();
        if (producer.remembered_count > PRODUCER_WINDOW_COUNT ||
            producer.producer_id == ProducerId(0) ||
            last.first_seq.plus(last.count - 1) != producer.last_seq) {
            return damaged(path, "bad producer");
        }
        decoded.windows.producers_.push_back(std::move(producer));
        const auto placed = std::prev(decoded.windows.producers_.end());
        if (!decoded.windows.by_id_.emplace(placed->producer_id, placed).second)
            return damaged(path, "producer twice");
    }
    if (reader.remaining() >= BatchWindows::HEAD_BYTES && !decoded.windows.batches_.decode(reader))
        return damaged(path, "bad batch producer");
    if (!reader.finished()) return damaged(path, "wrong length");
    return decoded;
}

}  // namespace mortar
