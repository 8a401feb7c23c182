#include "core/partition/sequence_window.h"

#include <algorithm>
#include <array>
#include <bit>
#include <span>

#include "core/base/assert.h"
#include "core/base/varint.h"

namespace mortar {
namespace {

constexpr std::size_t RUNS_PER_BLOCK = 128;
constexpr std::size_t WINDOW_BLOCKS_MAX = PRODUCER_WINDOW_COUNT / RUNS_PER_BLOCK + 1;
using RunColumn = std::array<std::uint64_t, RUNS_PER_BLOCK>;

// The least value, and then by how much each exceeds it, in as many bits as the greatest needs.
void pack_column(ByteWriter& writer, std::span<const std::uint64_t> values) {
    if (values.empty()) return;
    const auto [least, greatest] = std::ranges::minmax(values);
    write_varint(writer, least);
    if (values.size() == 1) return;
    const auto width = static_cast<unsigned>(std::bit_width(greatest - least));
    writer.u8(static_cast<std::uint8_t>(width));
    std::uint64_t byte = 0;
    unsigned used = 0;
    for (const std::uint64_t value : values) {
        for (unsigned done = 0; done < width;) {
            const unsigned step = std::min(8 - used, width - done);
            byte |= ((value - least) >> done) << used;
            done += step;
            used += step;
            if (used < 8) continue;
            writer.u8(static_cast<std::uint8_t>(byte));
            byte = used = 0;
        }
    }
    if (used > 0) writer.u8(static_cast<std::uint8_t>(byte));
}

bool unpack_column(ByteReader& reader, std::span<std::uint64_t> values) {
    if (values.empty()) return true;
    const std::uint64_t least = read_varint(reader);
    const std::size_t width = values.size() == 1 ? 0 : reader.u8();
    const ByteSpan bytes = reader.bytes((values.size() * width + 7) / 8);
    if (reader.failed() || width > 64) return false;
    std::size_t at = 0;  // in bits
    for (std::uint64_t& value : values) {
        value = least;
        for (std::size_t done = 0; done < width;) {
            const std::size_t step = std::min(8 - at % 8, width - done);
            const std::uint64_t bits = std::to_integer<std::uint64_t>(bytes[at / 8]) >> at % 8;
            value += (bits & ((1U << step) - 1)) << done;
            done += step;
            at += step;
        }
    }
    return true;
}

// All but the first sequence.
void pack_runs(ByteWriter& writer, const std::vector<SequenceRun>& runs) {
    MORTAR_ASSERT(!runs.empty() && runs.size() <= RUNS_PER_BLOCK);
    RunColumn counts{};
    RunColumn gaps{};
    for (std::size_t i = 0; i < runs.size(); ++i) {
        counts[i] = runs[i].count;
        if (i > 0) gaps[i - 1] = runs[i].first.value - runs[i - 1].first.value - counts[i - 1];
    }
    writer.u8(static_cast<std::uint8_t>(runs.size()));
    pack_column(writer, std::span(counts).first(runs.size()));
    pack_column(writer, std::span(gaps).first(runs.size() - 1));
}

// Empty if the bytes are invalid.
std::vector<SequenceRun> unpack_runs(ByteReader& reader, Sequence first) {
    const std::size_t run_count = reader.u8();
    RunColumn counts{};
    RunColumn gaps{};
    if (run_count == 0 || run_count > RUNS_PER_BLOCK ||
        !unpack_column(reader, std::span(counts).first(run_count)) ||
        !unpack_column(reader, std::span(gaps).first(run_count - 1)))
        return {};
    std::vector<SequenceRun> runs(run_count);
    for (std::size_t i = 0; i < run_count; ++i) {
        if (counts[i] == 0 || counts[i] > PRODUCER_WINDOW_COUNT) return {};
        runs[i] = {first, counts[i]};
        first = Sequence(first.value + counts[i] + gaps[i]);
    }
    return runs;
}

std::uint64_t messages_in(const std::vector<SequenceRun>& runs) {
    std::uint64_t count = 0;
    for (const SequenceRun& run : runs)
        count += run.count;
    return count;
}

void drop_oldest_messages(std::vector<SequenceRun>& runs, std::uint64_t count) {
    auto kept = runs.begin();
    for (; kept != runs.end() && kept->count <= count; ++kept)
        count -= kept->count;
    if (kept != runs.end()) *kept = {kept->first.plus(count), kept->count - count};
    runs.erase(runs.begin(), kept);
}

std::vector<SequenceRun> runs_up_to(std::vector<SequenceRun> runs, Sequence last) {
    while (!runs.empty() && runs.back().first > last)
        runs.pop_back();
    if (!runs.empty())
        runs.back().count =
            std::min(runs.back().count - 1, last.value - runs.back().first.value) + 1;
    return runs;
}

}  // namespace

std::size_t SequenceWindow::memory_bytes() const {
    std::size_t bytes =
        newest_.capacity() * sizeof(SequenceRun) + blocks_.capacity() * sizeof(Block);
    for (const Block& block : blocks_)
        bytes += block.bytes.capacity();
    return bytes;
}

void SequenceWindow::append(SequenceRun run) {
    if (!newest_.empty() && newest_.back().first.plus(newest_.back().count) == run.first) {
        newest_.back().count += run.count;
    } else {
        if (newest_.size() == RUNS_PER_BLOCK) {
            blocks_.push_back({newest_.front().first, messages_in(newest_), {}});
            ByteWriter writer(blocks_.back().bytes);
            pack_runs(writer, newest_);
            blocks_.back().bytes.shrink_to_fit();
            newest_.clear();
        }
        newest_.push_back(run);
    }
    count_ += run.count;
    if (count_ > PRODUCER_WINDOW_COUNT) forget_oldest();
}

void SequenceWindow::forget_oldest() {
    for (; !blocks_.empty(); blocks_.erase(blocks_.begin())) {
        if (count_ - blocks_.front().count < PRODUCER_WINDOW_COUNT) return;
        count_ -= blocks_.front().count;
    }
    drop_oldest_messages(newest_, count_ - PRODUCER_WINDOW_COUNT);
    count_ = PRODUCER_WINDOW_COUNT;
}

std::optional<Sequence> SequenceWindow::find(std::uint64_t age) const {
    if (age >= std::min(count_, PRODUCER_WINDOW_COUNT)) return std::nullopt;
    std::uint64_t older_count = count_ - 1 - age;
    std::size_t index = 0;
    for (; index < blocks_.size() && blocks_[index].count <= older_count; ++index)
        older_count -= blocks_[index].count;
    std::vector<SequenceRun> runs = runs_of(index);
    drop_oldest_messages(runs, older_count);
    return runs.front().first;
}

std::uint64_t SequenceWindow::count_after(Sequence last) const {
    const std::size_t whole_count = blocks_before(last);
    std::uint64_t count = count_ - messages_in(runs_up_to(runs_of(whole_count), last));
    for (const Block& block : std::span(blocks_).first(whole_count))
        count -= block.count;
    return count;
}

bool SequenceWindow::has_any_through(Sequence last) const {
    return count_after(last) < std::min(count_, PRODUCER_WINDOW_COUNT);
}

std::vector<SequenceRun> SequenceWindow::runs_through(Sequence last) const {
    std::vector<SequenceRun> runs;
    for (std::size_t i = 0, end = blocks_before(last) + 1; i < end; ++i) {
        const std::vector<SequenceRun> more = runs_of(i);
        runs.insert(runs.end(), more.begin(), more.end());
    }
    drop_oldest_messages(runs, count_ - std::min(count_, PRODUCER_WINDOW_COUNT));
    return runs_up_to(std::move(runs), last);
}

SequenceWindow::Size SequenceWindow::estimate_through(Sequence last) const {
    constexpr std::size_t USUAL_DISTANCE_BYTES = 3;
    constexpr std::size_t USUAL_RUN_BYTES = 1;
    Size size;
    size.run_count = static_cast<std::size_t>(
        std::ranges::upper_bound(newest_, last, {}, &SequenceRun::first) - newest_.begin());
    size.packed_bytes = USUAL_RUN_BYTES * size.run_count;
    for (const Block& block : blocks_) {
        if (block.first > last) break;
        size.run_count += RUNS_PER_BLOCK;
        size.packed_bytes += USUAL_DISTANCE_BYTES + block.bytes.size();
    }
    size.run_count = std::min<std::size_t>(size.run_count, PRODUCER_WINDOW_COUNT);
    return size;
}

void SequenceWindow::pack_through(ByteWriter& writer, Sequence last) const {
    const std::size_t whole_count = blocks_before(last);
    writer.u8(static_cast<std::uint8_t>(whole_count + 1));
    Sequence previous;
    for (const Block& block : std::span(blocks_).first(whole_count)) {
        write_varint(writer, block.first.value - previous.value);
        writer.bytes(block.bytes);
        previous = block.first;
    }
    const std::vector<SequenceRun> rest = runs_up_to(runs_of(whole_count), last);
    MORTAR_ASSERT(!rest.empty());
    write_varint(writer, rest.front().first.value - previous.value);
    pack_runs(writer, rest);
}

std::optional<SequenceWindow> SequenceWindow::unpack(ByteReader& reader) {
    const std::size_t block_count = reader.u8();
    if (block_count == 0 || block_count > WINDOW_BLOCKS_MAX) return std::nullopt;
    SequenceWindow window;
    Sequence first;
    for (std::size_t i = 0; i < block_count; ++i) {
        first = Sequence(first.value + read_varint(reader));
        const std::vector<SequenceRun> runs = unpack_runs(reader, first);
        if (runs.empty()) return std::nullopt;
        for (const SequenceRun& run : runs)
            window.append(run);
    }
    return window;
}

// The index of the last block that begins at or before a sequence, or else 0. The unpacked runs count as one more block.
std::size_t SequenceWindow::blocks_before(Sequence last) const {
    if (newest_.empty() || newest_.front().first <= last) return blocks_.size();
    std::size_t index = 0;
    while (index + 1 < blocks_.size() && blocks_[index + 1].first <= last)
        ++index;
    return index;
}

std::vector<SequenceRun> SequenceWindow::runs_of(std::size_t block_index) const {
    if (block_index == blocks_.size()) return newest_;
    ByteReader reader(blocks_[block_index].bytes);
    std::vector<SequenceRun> runs = unpack_runs(reader, blocks_[block_index].first);
    MORTAR_ASSERT(runs.size() == RUNS_PER_BLOCK);
    return runs;
}

}  // namespace mortar
