// TransactionIndex knows which transactions are open in one partition, which were aborted, and how far the log is stable.
// It is a function of the records that were fed, in log order, and is saved and rebuilt as a part of ProducerWindows.
// Invariant: records are fed when they are appended, but only a readable marker advances the stable position.
#pragma once

#include <map>

#include "core/partition/abort_list.h"

namespace mortar {

inline constexpr std::size_t OPEN_TRANSACTION_COUNT_MAX = 16'384;  // in a partition

struct OpenTransaction {
    ProducerId producer_id;
    std::uint16_t generation = 0;  // of its latest batch
    Sequence first;
    Sequence last;
    bool operator==(const OpenTransaction&) const = default;
};

class TransactionIndex {
  public:
    static constexpr std::size_t HEAD_BYTES = 8 + 4;

    // Opens a transaction with this batch, or extends the open one.
    void on_batch(const OpenTransaction& batch);
    void on_marker(ProducerId producer_id, Sequence sequence, bool is_commit);
    // Nobody will ask for the stable position before `readable`, or for aborts up to `trimmed`.
    void forget(Sequence readable, Sequence trimmed);

    // The last sequence before the oldest transaction that has no marker up to `readable`, and at most `readable`.
    Sequence stable_at(Sequence readable) const;
    // By their first sequences. A transaction leaves it when its marker is appended.
    const std::map<Sequence, OpenTransaction>& open() const { return open_; }
    const OpenTransaction* find_open(ProducerId producer_id) const;
    // Complete and final up to the stable position.
    const AbortList& aborted() const { return aborted_; }
    // 0 if there is none. It may be 0 if all markers are trimmed.
    Sequence last_marker() const { return last_marker_; }
    bool is_empty() const { return open_.empty() && last_marker_ == Sequence(0); }

    // What a log that starts after this sequence needs: the transactions that began by then and are still open. Its later records
    // tell the rest, so a transaction that has ended since seems to begin at its first batch that is left.
    TransactionIndex at_start(Sequence trimmed) const;

    // Only committed state may be saved: after decoding, all its markers count as readable.
    void encode(ByteWriter& writer) const;
    // 0 if it is empty, and need not be saved.
    std::size_t encoded_bytes() const;
    // Into an empty index. False if the bytes are invalid, or name a record after `through`.
    bool decode(ByteReader& reader, Sequence through);

  private:
    // A transaction that was the oldest open one until its marker.
    struct Ended {
        Sequence first;
        Sequence marker;
    };
    std::vector<Ended>::const_iterator first_ended_after(Sequence sequence) const;

    std::map<Sequence, OpenTransaction> open_;
    std::map<ProducerId, Sequence> first_of_;
    std::vector<Ended> ended_;
    AbortList aborted_;
    Sequence last_marker_;
};

}  // namespace mortar
