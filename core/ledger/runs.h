// runs: how messages of a partition stand, by sequence; neighbours that stand the same way are one run.
// Shape:     sorted chunks of at most CHUNK_RUN_COUNT_MAX runs, each in one allocation that fits, and a map that finds the
//            chunk. A change costs one search and work on one chunk, however many runs there are. Small neighbours are
//            merged, so a chunk's overhead is spread over many runs.
//            A Run has first, count, ==, and drop_front(n), which makes it begin n messages later.
//            An Index is told each chunk's Summary whenever it changed: so it finds, say, the lowest ready message.
// Owns:      the runs; a run handed out is a copy.
// Invariant: runs ascend, are not empty and do not overlap; chunks_ holds a chunk for sequence 0, and a run lies within its
//            chunk's range: from its key up to the next key.
// Source:    contract C7 (a million unsettled messages a partition), D6.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/base/assert.h"
#include "core/base/ids.h"

namespace mortar {

inline constexpr std::size_t CHUNK_RUN_COUNT_MAX = 64;
inline constexpr std::size_t CHUNK_SPARE_RUN_COUNT = 8;  // room that an allocation leaves

template <class Run>
struct NoRunIndex {
    struct Summary {
        void add(const Run&) {}
        bool operator==(const Summary&) const = default;
    };
    void update(Sequence, const Summary&, const Summary&) {}
};

template <class Run, class Index = NoRunIndex<Run>>
class RunList {
  public:
    RunList() { chunks_.try_emplace(Sequence{}); }

    static Sequence end_of(const Run& run) { return run.first.plus(run.count); }

    // next stands right behind run, in the same way.
    static bool joins(const Run& run, const Run& next) {
        if (end_of(run) != next.first ||
            next.count > std::numeric_limits<std::uint32_t>::max() - run.count)
            return false;
        Run rest = run;
        rest.count += next.count;
        rest.drop_front(run.count);
        return rest == next;
    }

    std::uint64_t message_count() const { return message_count_; }
    const Index& index() const { return index_; }
    // The runs of the chunk that an Index knows by this key.
    std::span<const Run> chunk(Sequence key) const { return chunks_.at(key).runs; }

    // What stands lowest in [from, end), cut to that range.
    std::optional<Run> next(Sequence from, Sequence end) const {
        if (from >= end) return std::nullopt;
        for (auto it = std::prev(chunks_.upper_bound(from)); it != chunks_.end(); ++it) {
            if (it->first >= end) break;
            const Runs& runs = it->second.runs;
            const auto found = first_behind(runs, from);
            if (found == runs.end()) continue;
            if (found->first >= end) break;
            Run run = *found;
            if (end_of(run) > end) run.count = count_between(run.first, end);
            if (run.first < from) run.drop_front(count_between(run.first, from));
            return run;
        }
        return std::nullopt;
    }
    // The message alone.
    std::optional<Run> find(Sequence sequence) const { return next(sequence, sequence.next()); }

    template <class Visit>
    void for_each(Visit visit) const {
        for (const auto& [key, chunk] : chunks_) {
            for (const Run& run : chunk.runs)
                visit(run);
        }
    }

    // run takes the place of whatever stood on its sequences.
    void put(Run run) {
        while (true) {
            const auto chunk = chunk_of(run.first);
            Run part = run;
            if (run.count > 1 && chunk_end(chunk) < end_of(run))
                part.count = count_between(run.first, chunk_end(chunk));
            replace(chunk, part.first, end_of(part), &part);
            if (part.count == run.count) return;
            run.drop_front(part.count);
        }
    }

    void erase(Sequence from, Sequence end) {
        while (from < end) {
            const auto chunk = chunk_of(from);
            const Sequence part_end = std::min(end, chunk_end(chunk));
            replace(chunk, from, part_end, nullptr);
            from = part_end;
        }
    }

    // Changes every run in its place: neither first nor count.
    template <class Change>
    void change_all(Change change) {
        for (auto it = chunks_.begin(); it != chunks_.end();) {
            Runs& runs = it->second.runs;
            std::size_t kept_count = 0;
            for (Run& run : runs) {
                change(run);
                if (kept_count > 0 && joins(runs[kept_count - 1], run)) {
                    runs[kept_count - 1].count += run.count;
                } else {
                    runs[kept_count++] = run;
                }
            }
            runs.resize(kept_count);
            summarize(it);
            const auto next = std::next(it);
            if (it != chunks_.begin()) try_merge(std::prev(it), it);
            it = next;
        }
    }

    void check() const {
        std::uint64_t message_count = 0;
        Sequence end;
        for (auto it = chunks_.begin(); it != chunks_.end(); ++it) {
            end = std::max(end, it->first);
            MORTAR_ASSERT(it->second.runs.size() <= CHUNK_RUN_COUNT_MAX);
            MORTAR_ASSERT(it->second.summary == summary_of(it->second.runs));
            for (const Run& run : it->second.runs) {
                MORTAR_ASSERT(run.count > 0);
                MORTAR_ASSERT(run.first >= end);
                end = end_of(run);
                message_count += run.count;
            }
            MORTAR_ASSERT(end <= chunk_end(it));
        }
        MORTAR_ASSERT(message_count == message_count_);
    }

  private:
    using Runs = std::vector<Run>;
    using Summary = typename Index::Summary;
    struct Chunk {
        Runs runs;
        Summary summary;
    };
    using Chunks = std::map<Sequence, Chunk>;
    using ChunkAt = typename Chunks::iterator;

    static std::uint32_t count_between(Sequence from, Sequence end) {
        return static_cast<std::uint32_t>(sequence_distance(from, end));
    }
    // The first that ends behind sequence.
    template <class AnyRuns>
    static auto first_behind(AnyRuns& runs, Sequence sequence) {
        return std::partition_point(runs.begin(), runs.end(),
                                    [sequence](const Run& run) { return end_of(run) <= sequence; });
    }
    static Summary summary_of(const Runs& runs) {
        Summary summary;
        for (const Run& run : runs)
            summary.add(run);
        return summary;
    }

    ChunkAt chunk_of(Sequence sequence) { return std::prev(chunks_.upper_bound(sequence)); }
    template <class At>
    Sequence chunk_end(At chunk) const {
        const auto next = std::next(chunk);
        return next == chunks_.end() ? Sequence(std::numeric_limits<std::uint64_t>::max())
                                     : next->first;
    }

    // [from, end) lies in the chunk's range; with, if any, on exactly that.
    void replace(ChunkAt chunk, Sequence from, Sequence end, const Run* with) {
        Runs& runs = chunk->second.runs;
        auto old_begin = first_behind(runs, from);
        auto old_end = old_begin;
        while (old_end != runs.end() && old_end->first < end)
            ++old_end;
        const bool is_new = old_begin == old_end;
        if (is_new && with == nullptr) return;

        // What comes in the place of [old_begin, old_end): what sticks out on either side, and the run between.
        std::array<Run, 3> pieces;
        std::size_t piece_count = 0;
        const auto add = [&](const Run& piece) {
            if (piece_count > 0 && joins(pieces[piece_count - 1], piece)) {
                pieces[piece_count - 1].count += piece.count;
            } else {
                pieces[piece_count++] = piece;
            }
        };
        std::optional<Run> right;
        if (!is_new && end_of(*std::prev(old_end)) > end) {
            right = *std::prev(old_end);
            right->drop_front(count_between(right->first, end));
        }
        if (!is_new && old_begin->first < from) {
            Run left = *old_begin;
            left.count = count_between(left.first, from);
            add(left);
        } else if (with != nullptr && old_begin != runs.begin() &&
                   joins(*std::prev(old_begin), *with)) {
            add(*--old_begin);
        }
        if (with != nullptr) add(*with);
        if (right) {
            add(*right);
        } else if (with != nullptr && old_end != runs.end() &&
                   joins(pieces[piece_count - 1], *old_end)) {
            add(*old_end++);
        }

        for (auto it = old_begin; it != old_end; ++it)
            message_count_ -= it->count;
        for (std::size_t i = 0; i < piece_count; ++i)
            message_count_ += pieces[i].count;
        splice(runs, old_begin, old_end, std::span<const Run>(pieces.data(), piece_count));
        if (is_new) {
            Summary summary = chunk->second.summary;
            summary.add(*with);
            set_summary(chunk, summary);
        } else {
            summarize(chunk);
        }
        balance(chunk);
    }

    static void splice(Runs& runs, typename Runs::iterator begin, typename Runs::iterator end,
                       std::span<const Run> pieces) {
        const auto old_count = static_cast<std::size_t>(end - begin);
        const std::size_t same_count = std::min(old_count, pieces.size());
        const auto rest = std::copy_n(pieces.begin(), same_count, begin);
        if (old_count > pieces.size()) {
            runs.erase(rest, end);
            if (runs.capacity() > runs.size() + 2 * CHUNK_SPARE_RUN_COUNT) fit(runs);
        } else if (old_count < pieces.size()) {
            const auto offset = rest - runs.begin();
            const std::span<const Run> added = pieces.subspan(same_count);
            if (runs.size() + added.size() > runs.capacity()) fit(runs);
            runs.insert(runs.begin() + offset, added.begin(), added.end());
        }
    }
    // A vector left to itself doubles, and never gives anything back.
    static void fit(Runs& runs) {
        Runs fitting;
        fitting.reserve(runs.size() + CHUNK_SPARE_RUN_COUNT);
        fitting.assign(runs.begin(), runs.end());
        runs.swap(fitting);
    }

    void summarize(ChunkAt chunk) { set_summary(chunk, summary_of(chunk->second.runs)); }
    void set_summary(ChunkAt chunk, const Summary& summary) {
        if (summary == chunk->second.summary) return;
        index_.update(chunk->first, chunk->second.summary, summary);
        chunk->second.summary = summary;
    }

    void balance(ChunkAt chunk) {
        const std::size_t run_count = chunk->second.runs.size();
        if (run_count > CHUNK_RUN_COUNT_MAX) return split(chunk);
        if (run_count > CHUNK_RUN_COUNT_MAX / 2) return;
        if (chunk != chunks_.begin() && try_merge(std::prev(chunk), chunk)) return;
        if (const auto next = std::next(chunk); next != chunks_.end()) try_merge(chunk, next);
    }

    void split(ChunkAt chunk) {
        Runs& runs = chunk->second.runs;
        // First deliveries come in order: they leave full chunks behind.
        const bool is_last = std::next(chunk) == chunks_.end();
        const std::size_t kept_count = is_last ? CHUNK_RUN_COUNT_MAX : runs.size() / 2;
        const auto middle = runs.begin() + static_cast<std::ptrdiff_t>(kept_count);
        const auto upper = chunks_.try_emplace(middle->first).first;
        upper->second.runs.assign(middle, runs.end());
        runs.erase(middle, runs.end());
        fit(runs);
        summarize(chunk);
        summarize(upper);
    }

    bool try_merge(ChunkAt lower, ChunkAt upper) {
        Runs& into = lower->second.runs;
        const Runs& from = upper->second.runs;
        // Well below the maximum, so that the next run does not split it again.
        if (!from.empty() && into.size() + from.size() > CHUNK_RUN_COUNT_MAX * 3 / 4) return false;
        const bool is_joined = !into.empty() && !from.empty() && joins(into.back(), from.front());
        if (is_joined) into.back().count += from.front().count;
        into.insert(into.end(), from.begin() + (is_joined ? 1 : 0), from.end());
        fit(into);
        index_.update(upper->first, upper->second.summary, Summary{});
        chunks_.erase(upper);
        summarize(lower);
        return true;
    }

    Chunks chunks_;
    Index index_;
    std::uint64_t message_count_ = 0;
};

}  // namespace mortar
