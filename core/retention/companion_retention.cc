#include "core/retention/companion_retention.h"

#include <algorithm>

#include "core/batch/chunk.h"
#include "core/retention/log_trimmer.h"

namespace mortar {

Result<std::vector<SegmentExtent>> CompanionRetention::pieces(Fiber& fiber, const Topic& source,
                                                              const Topic& companion,
                                                              std::uint16_t index,
                                                              RecordCounter* counter) {
    std::vector<SegmentExtent> translated;
    const PartitionKey key{companion.topic_id, PartitionIndex(index)};
    const Partition* partition = partitions_.find(key);
    if (partition == nullptr) return translated;
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const Sequence start_after = log->trimmed().last;
    std::vector<SegmentExtent> stored =
        MORTAR_TRY(log->pieces(fiber, limited_segment_bytes(source, *log)));
    const PartitionCompaction& state = source.compaction.of(index);
    if (counter != nullptr) {
        // While the chunks of two passes are in use, their order is not that of their messages, so none of them counts.
        const Sequence through = state.cursor < state.log_through ? Sequence(0) : state.pass_last;
        MORTAR_TRY(counter->recount(fiber, key, start_after, through, stored));
    }
    drop_replaced_pieces(stored, start_after, companion.retention.trimmed_through(index));
    for (const SegmentExtent& piece : stored) {
        if (piece.last > state.pass_last) break;
        if (const std::optional<Sequence> end = MORTAR_TRY(end_of(fiber, key, piece.last)))
            translated.push_back({*end, piece.size_bytes});
    }
    // A running pass has the lower sequences, but follows the previous one in the log.
    std::ranges::stable_sort(translated, {}, &SegmentExtent::last);
    return translated;
}

Result<std::vector<Sequence>> CompanionRetention::removable(Fiber& fiber, const Topic& source,
                                                            const Topic& companion) {
    std::vector<Sequence> through(companion.partition_count);
    for (std::uint16_t i = 0; i < companion.partition_count; ++i) {
        const PartitionKey key{companion.topic_id, PartitionIndex(i)};
        const PartitionCompaction& state = source.compaction.of(i);
        const Sequence start_after = source.retention.trimmed_through(i);
        const Sequence trimmed = companion.retention.trimmed_through(i);
        ends_.erase(ends_.lower_bound({key, Sequence(0)}), ends_.upper_bound({key, trimmed}));
        if (start_after == Sequence(0)) continue;
        if (start_after >= state.log_through) {
            // Turning compaction off can leave chunks that no step has put to use.
            const Partition* unused = source.cleanup.compacts ? nullptr : partitions_.find(key);
            through[i] = MORTAR_TRY(last_removed_chunk(
                fiber, key, std::max(trimmed, state.pass_last),
                unused == nullptr ? Sequence(0) : unused->readable_seq(), start_after));
        } else if (state.cursor < state.log_through) {
            through[i] =
                MORTAR_TRY(last_removed_chunk(fiber, key, trimmed, state.pass_after, start_after));
        } else {
            through[i] = MORTAR_TRY(last_removed_chunk(
                fiber, key, std::max(trimmed, state.pass_after), state.pass_last, start_after));
        }
    }
    return through;
}

// The chunks (after, through] belong to one pass.
Result<Sequence> CompanionRetention::last_removed_chunk(Fiber& fiber, PartitionKey key,
                                                        Sequence after, Sequence through,
                                                        Sequence start_after) {
    // Mostly the very first one is still needed.
    Sequence probe = after.next();
    while (after < through) {
        const std::optional<Sequence> end = MORTAR_TRY(end_of(fiber, key, probe));
        if (!end) break;
        if (*end <= start_after) {
            after = probe;
        } else {
            through = Sequence(probe.value - 1);
        }
        probe = after.plus((sequence_distance(after, through) + 1) / 2);
    }
    return after;
}

Result<std::optional<Sequence>> CompanionRetention::end_of(Fiber& fiber, PartitionKey key,
                                                           Sequence chunk) {
    constexpr std::optional<Sequence> UNREADABLE;
    if (const auto known = ends_.find({key, chunk}); known != ends_.end())
        return std::optional(known->second);
    fiber.scheduler().yield_if_due(fiber);
    Partition* partition = partitions_.find(key);
    if (partition == nullptr || partition->is_closed() || partition->is_quarantined() ||
        chunk <= partition->trimmed().last || chunk > partition->readable_seq())
        return UNREADABLE;
    const Result<RecordBatch> read = partition->read(fiber, chunk, chunk, 1);
    if (read.is(ErrorCode::CANCELLED)) return read.error();
    if (!read.ok()) return UNREADABLE;
    const Result<ChunkHead> head = chunk_head_of(read->records.front());
    if (!head.ok()) return UNREADABLE;
    ends_[{key, chunk}] = head->last;
    return std::optional(head->last);
}

void CompanionRetention::forget(TopicId companion_id) {
    const auto first_of = [this](TopicId topic_id) {
        return ends_.lower_bound({PartitionKey{topic_id, PartitionIndex(0)}, Sequence(0)});
    };
    ends_.erase(first_of(companion_id), first_of(companion_id.next()));
}

void drop_replaced_pieces(std::vector<SegmentExtent>& pieces, Sequence start_after,
                          Sequence replaced) {
    auto kept = pieces.begin();
    for (; kept != pieces.end() && start_after < replaced; ++kept)
        start_after = kept->last;
    pieces.erase(pieces.begin(), kept);
}

}  // namespace mortar
