#include "core/tier/claim_cover.h"

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

// With objects of 32 MiB, these claims add eight PUTs to the 32 of a GiB.
constexpr std::uint64_t OBJECTS_PER_CLAIM = 4;
// Fewer objects get a claim when uploads pause for so many intervals: once in each ownership interval, or after a longer rest
// several times in a row.
constexpr std::int64_t UPLOAD_PAUSE_INTERVALS = 2;
constexpr std::int64_t CLAIM_BURST_COUNT = 8;

}  // namespace

IndexEnds::IndexEnds(const Catalog& catalog) {
    for (const TopicId index_id : catalog.index_topics()) {
        const Topic* source = catalog.find_topic(catalog.find_topic(index_id)->tier.index_of);
        if (source == nullptr) continue;
        std::vector<Sequence>& ends = ends_[source->topic_id];
        for (const PartitionTier& state : source->tier.partitions)
            ends.push_back(state.index_last);
    }
}

Sequence IndexEnds::of(PartitionKey source) const {
    const auto found = ends_.find(source.topic_id);
    if (found == ends_.end() || source.partition.value >= found->second.size()) return Sequence(0);
    return found->second[source.partition.value];
}

void ClaimCover::on_written(IndexEnds ends) {
    const std::uint64_t count_before = uncovered_count();
    ends_ = std::move(ends);
    if (count_before > 0 && count_before < OBJECTS_PER_CLAIM && !is_urgent_)
        repaid_at_ =
            std::max(repaid_at_, parts_.env.clock.now()) + parts_.options().ownership_interval;
    is_urgent_ = false;
    grown_.notify_all();
}

void ClaimCover::revoke() {
    ends_ = {};
    ++generation_;
}

bool ClaimCover::is_claim_due() {
    const TierOptions& options = parts_.options();
    const MonoTime now = parts_.env.clock.now();
    if (std::exchange(uploaded_count_, parts_.stats.uploaded_count) != parts_.stats.uploaded_count)
        uploaded_at_ = now;
    const std::uint64_t count = uncovered_count();
    if (count == 0) return false;
    if (count >= OBJECTS_PER_CLAIM || is_urgent_) return true;
    return now - uploaded_at_ >= options.interval * UPLOAD_PAUSE_INTERVALS &&
           repaid_at_ <= now + options.ownership_interval * (CLAIM_BURST_COUNT - 1);
}

Sequence ClaimCover::covered_through(PartitionKey source) const {
    if (parts_.env.clock.now() < counts_from_) return Sequence(0);
    return ends_.of(source);
}

std::uint64_t ClaimCover::uncovered_count() const {
    std::uint64_t count = 0;
    for (const TopicId topic_id : parts_.node.topics()) {
        const Topic* topic = parts_.catalog().find_topic(topic_id);
        for (std::size_t i = 0; topic != nullptr && i < topic->tier.partitions.size(); ++i) {
            const PartitionTier& state = topic->tier.partitions[i];
            const PartitionKey key{topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
            const Sequence after = std::max(ends_.of(key), state.index_expired);
            if (after < state.index_last) count += sequence_distance(after, state.index_last);
        }
    }
    return count;
}

}  // namespace mortar
