#include "core/compact/pass_state.h"

#include <algorithm>

namespace mortar {
namespace {

bool is_next_chunk(const PartitionCompaction& state, const ChunkHead& head) {
    if (head.pass_end < std::max(state.log_through, head.last)) return false;
    if (!state.is_pass_running()) return head.pass == state.pass + 1 && head.first == Sequence(1);
    return head.pass == state.pass && head.first == state.cursor.next();
}

// Its tombstones expire with those of the next mark. The oldest mark stays, so none is put off forever.
void drop_closest_mark(std::vector<TombstoneMark>& marks) {
    const auto distance_ms = [](auto mark) { return (mark + 1)->at_ms - (mark - 1)->at_ms; };
    auto closest = marks.begin() + 1;
    for (auto mark = closest; mark + 1 != marks.end(); ++mark) {
        if (distance_ms(mark) < distance_ms(closest)) closest = mark;
    }
    marks.erase(closest);
}

void mark_tombstones(std::vector<TombstoneMark>& marks, Sequence through) {
    if (!marks.empty() && marks.back().at_ms == TombstoneMark::UNDATED) marks.pop_back();
    if (marks.size() == TOMBSTONE_MARK_COUNT_MAX) drop_closest_mark(marks);
    marks.push_back({through});
    MORTAR_ASSERT(marks.size() <= TOMBSTONE_MARK_COUNT_MAX);
}

}  // namespace

bool apply_chunk(PartitionCompaction& state, const ChunkHead& head, std::uint64_t bytes) {
    if (!is_next_chunk(state, head)) return false;
    if (head.pass != state.pass) {
        state.pass = head.pass;
        state.pass_after = state.pass_last;
        state.pass_bytes = 0;
    }
    if (head.last_tombstone > state.log_through)
        mark_tombstones(state.tombstones, head.last_tombstone);
    state.cursor = head.last;
    state.log_through = std::max(state.log_through, head.last);
    state.pass_end = head.pass_end;
    state.expired_through = head.expired_through;
    state.pass_last = state.pass_last.next();
    state.pass_bytes += bytes;
    std::erase_if(state.tombstones, [&](const TombstoneMark& mark) {
        return mark.through <= std::min(state.cursor, state.expired_through);
    });
    MORTAR_ASSERT(state.is_valid());
    return true;
}

PartitionCompaction without_chunks(const PartitionCompaction& state, Sequence last_chunk) {
    return {.pass = state.pass + 1,
            .log_through = state.log_through,
            .cursor = state.log_through,
            .pass_end = state.log_through,
            .pass_after = last_chunk,
            .pass_last = last_chunk};
}

bool date_tombstones(PartitionCompaction& state, std::uint64_t clock_ms) {
    if (state.tombstones.empty() || state.tombstones.back().at_ms != TombstoneMark::UNDATED)
        return false;
    state.tombstones.back().at_ms = clock_ms;
    return true;
}

Sequence expired_tombstones(const PartitionCompaction& state, std::uint64_t clock_ms,
                            std::uint64_t retention_ms) {
    Sequence through;
    for (const TombstoneMark& mark : state.tombstones) {
        if (mark.at_ms > clock_ms || clock_ms - mark.at_ms <= retention_ms) break;
        through = mark.through;
    }
    return through;
}

}  // namespace mortar
