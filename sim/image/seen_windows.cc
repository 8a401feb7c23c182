#include "sim/image/seen_windows.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/varint.h"

namespace mortar::sim {
namespace {

std::vector<std::uint64_t> read_packed_column(ByteReader& reader, std::size_t count) {
    if (count == 0) return {};
    std::vector<std::uint64_t> values(count, read_varint(reader));
    const std::size_t width = count == 1 ? 0 : std::min<std::size_t>(reader.u8(), 64);
    const ByteSpan bits = reader.bytes((count * width + 7) / 8);
    for (std::size_t at = 0; at < count * width && !reader.failed(); ++at)
        values[at / width] += (std::to_integer<std::uint64_t>(bits[at / 8] >> at % 8) & 1)
                              << at % width;
    return values;
}

void read_plain_producer(ByteReader& reader, std::vector<SeenWindows::Run>& runs) {
    const std::uint64_t producer_id = reader.u64();
    (void)reader.u64();  // its last producer_seq
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left)
        runs.push_back({producer_id, reader.u64(), reader.u64(), reader.u32()});
}

void read_packed_producer(ByteReader& reader, std::vector<SeenWindows::Run>& runs) {
    const std::uint64_t producer_id = reader.u64();
    std::uint64_t next_seq = read_varint(reader) + 1;
    const std::size_t start = runs.size();
    std::uint64_t block_first = 0;
    for (std::size_t blocks = reader.u8(); blocks > 0; --blocks) {
        block_first += read_varint(reader);
        const std::vector<std::uint64_t> counts = read_packed_column(reader, reader.u8());
        if (counts.empty()) continue;
        const std::vector<std::uint64_t> gaps = read_packed_column(reader, counts.size() - 1);
        std::uint64_t first = block_first;
        for (std::size_t i = 0; i < counts.size(); ++i) {
            runs.push_back({producer_id, 0, first, counts[i]});
            if (i < gaps.size()) first += counts[i] + gaps[i];
        }
    }
    for (std::size_t i = runs.size(); i > start; --i)
        runs[i - 1].first_producer_seq = next_seq -= runs[i - 1].count;
}

void read_kafka_producer(ByteReader& reader, bool is_packed,
                         std::vector<SeenWindows::Run>& batches) {
    const std::uint64_t producer_id = reader.u64();
    const std::size_t batch_count = reader.u8();
    std::uint64_t next_seq = is_packed ? read_varint(reader) : 0;
    std::uint64_t last = 0;
    for (std::size_t i = 0; i < batch_count; ++i) {
        if (!is_packed) next_seq = reader.u64();
        last = is_packed ? last + read_varint(reader) : reader.u64();
        const std::uint64_t count = is_packed ? read_varint(reader) : reader.u32();
        batches.push_back({producer_id, next_seq, last + 1 - count, count});
        next_seq += count;
    }
}

void read_saved_transactions(ByteReader& reader, std::vector<SeenWindows::Transaction>& found) {
    constexpr std::uint64_t ABORTS_PER_BLOCK = 64;
    (void)reader.u64();  // the last marker
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        const std::uint64_t producer_id = reader.u64();
        (void)reader.u16();  // its epoch
        found.push_back({producer_id, reader.u64(), 0});
        (void)reader.u64();  // its last record
    }
    SeenWindows::Transaction aborted;
    const std::uint64_t count = reader.u64();
    for (std::uint64_t i = 0; i < count && !reader.failed(); ++i) {
        if (i % ABORTS_PER_BLOCK == 0) aborted = {};
        aborted.producer_id ^= read_varint(reader);
        aborted.abort_marker += read_varint(reader);
        aborted.first = aborted.abort_marker - read_varint(reader);
        found.push_back(aborted);
    }
}

}  // namespace

std::optional<SeenWindows> parse_windows(ByteSpan bytes) {
    ByteReader reader(bytes);
    (void)reader.u32();  // the magic
    const bool is_packed = reader.u8() == 2;
    const std::uint32_t checksum = is_packed ? ~reader.u32() : reader.u32();
    if (reader.failed() || crc32c(bytes.subspan(reader.offset())) != checksum) return std::nullopt;
    SeenWindows windows;
    windows.through = reader.u64();
    windows.native_producer_count = reader.u32();
    for (std::size_t left = windows.native_producer_count; left > 0 && !reader.failed(); --left)
        (is_packed ? read_packed_producer : read_plain_producer)(reader, windows.native_runs);
    if (!reader.finished()) {
        (void)reader.u64();  // the highest forgotten producer
        for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left)
            read_kafka_producer(reader, is_packed, windows.kafka_batches);
    }
    if (!reader.finished()) read_saved_transactions(reader, windows.transactions);
    if (reader.failed()) return std::nullopt;
    return windows;
}

Sequence last_in_start_windows(const Image& image, const std::string& path) {
    const std::vector<std::byte> body = read_checked_file(image, path);
    ByteReader reader(body);
    (void)reader.bytes(2 * sizeof(std::uint64_t));  // the last trimmed record
    std::uint64_t last = 0;
    if (const std::optional<SeenWindows> windows = parse_windows(reader.rest())) {
        for (const SeenWindows::Run& run : windows->native_runs)
            last = std::max(last, run.first + run.count - 1);
    }
    return Sequence(last);
}

}  // namespace mortar::sim
