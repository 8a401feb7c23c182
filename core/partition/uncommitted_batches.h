// UncommittedBatches remembers where the batches lie that are not known to be committed, so that commit_seq never stops inside one.
#pragma once

#include <algorithm>
#include <vector>

#include "core/base/ids.h"

namespace mortar {

class UncommittedBatches {
  public:
    void add(Sequence first, Sequence last) { batches_.push_back({first, last}); }
    // The last position at or before `reached` that is not inside a batch. The batches before it count as committed.
    Sequence commit(Sequence reached) {
        batches_.erase(batches_.begin(), first_after(reached));
        if (batches_.capacity() > IDLE_CAPACITY_MAX + 4 * batches_.size()) batches_.shrink_to_fit();
        if (batches_.empty() || batches_.front().first > reached) return reached;
        return Sequence(batches_.front().first.value - 1);
    }
    // The end of the batch that holds the sequence, or else the sequence.
    Sequence round_up(Sequence sequence) {
        const auto batch = first_after(sequence);
        return batch != batches_.end() && batch->first <= sequence ? batch->last : sequence;
    }
    // Bounds their number to twice this.
    void forget_oldest(std::ptrdiff_t kept_count) {
        if (std::ssize(batches_) > 2 * kept_count)
            batches_.erase(batches_.begin(), batches_.end() - kept_count);
    }
    void on_truncated(Sequence last) { batches_.erase(first_after(last), batches_.end()); }

  private:
    static constexpr std::size_t IDLE_CAPACITY_MAX = 256;
    struct Batch {
        Sequence first;
        Sequence last;
    };
    std::vector<Batch>::iterator first_after(Sequence sequence) {
        return std::ranges::upper_bound(batches_, sequence, {}, &Batch::last);
    }

    std::vector<Batch> batches_;
};

}  // namespace mortar
