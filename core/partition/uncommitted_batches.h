// UncommittedBatches remembers where the batches lie that this node has appended as leader, so that commit_seq never stops inside one.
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
        if (batches_.empty() || batches_.front().first > reached) return reached;
        return Sequence(batches_.front().first.value - 1);
    }
    void on_truncated(Sequence last) { batches_.erase(first_after(last), batches_.end()); }

  private:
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
