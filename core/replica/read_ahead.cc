#include "core/replica/read_ahead.h"

#include <algorithm>
#include <iterator>

#include "core/log/record.h"

namespace mortar {
namespace {

// A range is sized to fill half of a response, so that it still fits if its records are larger than expected.
constexpr std::size_t RANGES_PER_FETCH = 2;
constexpr std::size_t AVERAGED_FETCHES = 4;

// The log verifies their checksums when it takes them.
std::size_t count_fetched(ByteSpan records) {
    std::size_t count = 0;
    for (std::size_t at = 0; at < records.size() && looks_like_record(records.subspan(at)); ++count)
        at += RECORD_LEN_FIELD_BYTES + load_be<std::uint32_t>(records.data() + at);
    return count;
}

// Over the last span_bytes, which end with this response. So a short response changes little, and a huge record everything.
std::size_t average_record_bytes(std::size_t before, std::size_t bytes, std::size_t count,
                                 std::size_t span_bytes) {
    if (before == 0 || bytes >= span_bytes) return bytes / count;
    return span_bytes * before / (span_bytes - bytes + count * before);
}

}  // namespace

Result<FetchedRecords> ReadAhead::fetch(Fiber& fiber, Sequence from, Sequence through,
                                        std::size_t log_count) {
    MORTAR_ASSERT(requests_ != nullptr && Sequence(0) < from && from <= through);
    // A repair takes some records from its own replica.
    if (!ranges_.empty() &&
        (ranges_.begin()->first < from || ranges_.rbegin()->second.last > through))
        keep_first(0);
    while (true) {
        MORTAR_TRY(request_ranges(from, through, depth_for(log_count)));
        Result<FetchedRecords> fetched =
            requests_->take_fetched(fiber, ranges_.extract(from).mapped().request, log_);
        // At most once, because a response is never dropped while a fiber waits for it.
        if (fetched.is(ErrorCode::BACKPRESSURE)) continue;
        if (!fetched.ok() || log_ == METADATA_LOG) return fetched;
        if (const std::size_t count = count_fetched(fetched->bytes); count > 0)
            record_bytes_ = average_record_bytes(record_bytes_, fetched->bytes.size(), count,
                                                 AVERAGED_FETCHES * requests_->fetch_bytes());
        return fetched;
    }
}

std::size_t ReadAhead::depth_for(std::size_t log_count) const {
    // A candidate that gives way would leave the link full of responses that nobody takes.
    if (record_bytes_ == 0 || source_.give_up_at != NEVER) return 1;
    const std::size_t share = requests_->fetch_bytes() * READ_AHEAD_FETCHES / log_count;
    const std::size_t range_bytes =
        std::max(requests_->fetch_bytes() / RANGES_PER_FETCH, record_bytes_);
    return std::max<std::size_t>(share / range_bytes, 1);
}

// Afterwards the next `depth` ranges are requested, without gaps.
Result<void> ReadAhead::request_ranges(Sequence from, Sequence through, std::size_t depth) {
    for (std::size_t i = 0; i < depth && from <= through; ++i) {
        auto at = ranges_.lower_bound(from);
        if (at == ranges_.end() || at->first > from) {
            MORTAR_SOMETIMES(i > 0, "catch_up: records are fetched ahead");
            MORTAR_SOMETIMES(at != ranges_.end(), "catch_up: a range did not fit its response");
            Sequence last = at == ranges_.end() ? through : Sequence(at->first.value - 1);
            if (depth > 1) {
                const std::size_t count = std::max<std::size_t>(
                    requests_->fetch_bytes() / RANGES_PER_FETCH / record_bytes_, 1);
                last = std::min(last, from.plus(count - 1));
            }
            const PeerRequests::Id request = MORTAR_TRY(
                requests_->send_fetch(source_.node, source_.leader_epoch, log_, from, last));
            at = ranges_.emplace_hint(at, from, Range{last, request});
        }
        Range& range = at->second;
        if (!range.has_arrived) {
            const std::size_t count = count_fetched(requests_->peek_fetched(range.request));
            range.has_arrived = count > 0;
            if (range.has_arrived) range.last = std::min(range.last, from.plus(count - 1));
        }
        from = range.last.next();
    }
    // Each gap that is filled pushes a range out of the window.
    keep_first(2 * depth);
    return {};
}

void ReadAhead::keep_first(std::size_t count) {
    while (ranges_.size() > count)
        requests_->abandon(ranges_.extract(std::prev(ranges_.end())).mapped().request);
}

}  // namespace mortar
