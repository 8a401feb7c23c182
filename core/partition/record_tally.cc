#include "core/partition/record_tally.h"

#include <algorithm>

#include "core/base/assert.h"
#include "core/base/varint.h"
#include "core/batch/kafka_batch.h"

namespace mortar {
namespace {

constexpr std::uint64_t TALLY_ERROR_DIVISOR = 16;
constexpr std::size_t TALLY_MARKS_PER_THINNING = 32;

}  // namespace

std::uint64_t tallied_bytes(const Record& record) {
    if (record.kind == RecordKind::KAFKA_BATCH)
        return kafka::BATCH_PREFIX_BYTES + record.value.size();
    return record.kind == RecordKind::GAP ? 0 : record_bytes(record);
}

void RecordTally::prepend(const RecordTally& earlier) {
    MORTAR_ASSERT(earlier.last_ == known_after());
    const std::uint64_t shift = marks_.front().total - earlier.total_;
    std::vector<Mark> joined;
    for (const Mark& mark : earlier.marks_) {
        if (mark.through < known_after()) joined.push_back({mark.through, mark.total + shift});
    }
    joined.insert(joined.end(), marks_.begin(), marks_.end());
    marks_ = std::move(joined);
    thin_out();
}

void RecordTally::on_truncated(Sequence last) {
    if (last >= last_) return;
    std::erase_if(marks_, [last](const Mark& mark) { return mark.through > last; });
    if (marks_.empty()) marks_.push_back({last, 0});
    last_ = last;
    total_ = marks_.back().total;
}

std::uint64_t RecordTally::bytes_between(Sequence after, Sequence through) const {
    const auto first = std::ranges::lower_bound(marks_, after, {}, &Mark::through);
    if (first == marks_.end() || first->through >= through) return 0;
    if (through >= last_) return total_ - first->total;
    const auto end = std::ranges::upper_bound(marks_, through, {}, &Mark::through);
    return std::prev(end)->total - first->total;
}

void RecordTally::encode(ByteWriter& writer) const {
    writer.id(known_after());
    writer.u32(static_cast<std::uint32_t>(marks_.size()));
    for (std::size_t i = 0; i < marks_.size(); ++i) {
        const Mark next = i + 1 < marks_.size() ? marks_[i + 1] : Mark{last_, total_};
        write_varint(writer, sequence_distance(marks_[i].through, next.through));
        write_varint(writer, next.total - marks_[i].total);
    }
}

std::optional<RecordTally> RecordTally::decode(ByteReader& reader) {
    RecordTally tally(reader.id<Sequence>());
    for (std::uint32_t left = reader.u32(); left > 0; --left) {
        const std::uint64_t count = read_varint(reader);
        const std::uint64_t bytes = read_varint(reader);
        if (reader.failed() || count > UINT64_MAX - tally.last_.value) return std::nullopt;
        if (count == 0) continue;
        if (tally.last_ > tally.marks_.back().through)
            tally.marks_.push_back({tally.last_, tally.total_});
        tally.last_ = tally.last_.plus(count);
        tally.total_ += bytes;
    }
    return reader.failed() ? std::nullopt : std::optional(std::move(tally));
}

void RecordTally::add_mark() {
    marks_.push_back({last_, total_});
    if (++unthinned_count_ == TALLY_MARKS_PER_THINNING) thin_out();
}

void RecordTally::thin_out() {
    std::size_t kept_count = 1;
    for (std::size_t i = 1; i < marks_.size(); ++i) {
        const bool is_needed =
            i + 1 == marks_.size() || marks_[i + 1].total - marks_[kept_count - 1].total >
                                          (total_ - marks_[i + 1].total) / TALLY_ERROR_DIVISOR;
        if (is_needed) marks_[kept_count++] = marks_[i];
    }
    marks_.resize(kept_count);
    unthinned_count_ = 0;
}

// The last mark up to there stays, so that known_after() does not pass it.
void RecordTally::drop_marks_before(Sequence last) {
    marks_.erase(marks_.begin(),
                 std::prev(std::ranges::upper_bound(marks_, last, {}, &Mark::through)));
}

}  // namespace mortar
