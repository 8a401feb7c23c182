// tail_cache: the latest records of a log in memory: the same bytes that the writer wrote, not copied again.
// Shape:     records are dense: the first in the cache, then each that was appended after it. Whole chunks are dropped, oldest
//            first: of this log when they are more than bytes_max, of whichever log holds the oldest when all logs of the
//            budget hold more than that allows. The newest chunk stays, however large.
// Owns:      its share of the writer's chunks; batches handed out share them further.
// Invariant: add is called with every record appended, in order, and cut with every cut. A chunk dropped is kept by no writer for its next records.
// Source:    design 6 (bounds: memory <= budget), 7 (consuming reads from the tail cache; no scan).
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <vector>

#include "core/log/partition_log.h"
#include "core/log/record.h"
#include "core/log/segment.h"
#include "core/log/writer.h"

namespace mortar {

class TailCache;

// What the caches of a node share: the chunks they hold, in the order in which they came.
class TailBudget {
  public:
    explicit TailBudget(std::uint64_t bytes_max = TAIL_BUDGET_BYTES) : bytes_max_(bytes_max) {}
    TailBudget(const TailBudget&) = delete;
    TailBudget& operator=(const TailBudget&) = delete;

    std::uint64_t held_bytes() const { return bytes_; }

  private:
    friend class TailCache;
    struct Held {
        TailCache* cache;
        std::uint64_t bytes;
    };
    using Place = std::list<Held>::iterator;
    Place add(TailCache& cache, std::uint64_t bytes);
    void remove(Place place);

    std::uint64_t bytes_max_;
    std::uint64_t bytes_ = 0;
    std::list<Held> held_;
};

class TailCache {
  public:
    TailCache(LogWriter& writer, std::uint64_t bytes_max, std::shared_ptr<TailBudget> budget)
        : writer_(writer), bytes_max_(bytes_max), budget_(std::move(budget)) {}
    ~TailCache();
    TailCache(const TailCache&) = delete;
    TailCache& operator=(const TailCache&) = delete;

    // The record covers first to last.
    void add(Sequence first, Sequence last, const LogWriter::Appended& appended);
    bool holds(Sequence sequence) const;
    // The first sequence of the record that covers this one, which must be held.
    Sequence record_start(Sequence sequence) const { return find(sequence).first; }
    // from must be held. About bytes_max of records, at least one. CHECKSUM_MISMATCH if memory went bad.
    Result<RecordBatch> read(Sequence from, Sequence last, std::uint64_t bytes_max) const;
    // The same records as spans into the writer's chunks. Only those up to `synced` are verified: the others were just encoded
    // or parsed, and whoever receives them parses them again.
    Result<RecordBytes> read_bytes(Sequence from, Sequence last, std::uint64_t bytes_max,
                                   Sequence synced) const;
    // Forgets the records behind last.
    void cut(Sequence last);

  private:
    friend class TailBudget;
    struct Cached {
        ByteSpan bytes;
        Sequence last;
    };
    struct Held {
        std::shared_ptr<WriteChunk> chunk;
        Sequence first;
        std::vector<Cached> records;  // never empty
        TailBudget::Place place;
    };
    struct Position {
        std::deque<Held>::const_iterator held;
        std::size_t index = 0;
        Sequence first;
    };
    // Of the record that covers the sequence.
    Position find(Sequence sequence) const;
    void drop_oldest();
    // take(first sequence, record, the chunk that it is in) is called with each record in turn, until it fails.
    template <class Take>
    Result<void> read_each(Sequence from, Sequence last, std::uint64_t bytes_max,
                           const Take& take) const;

    LogWriter& writer_;
    std::uint64_t bytes_max_;
    std::shared_ptr<TailBudget> budget_;
    std::uint64_t bytes_ = 0;  // capacity of the chunks held
    std::deque<Held> held_;
};

}  // namespace mortar
