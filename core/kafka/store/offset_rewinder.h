// After a forced election, a partition can end before the offset of a group, which would then skip the messages that take the
// lost sequences. OffsetRewinder moves such an offset back to where the partition ended at that election.
// Shape:    it goes by the epochs of the records, so it does not matter what was produced since, or whether an earlier leader
//           was interrupted. A partition that is unavailable waits until it is back.
// Errors:   QUORUM_LOST if a partition cannot be read; those of `append`.
// Suspends: run.
#pragma once

#include <functional>

#include "core/env/env.h"
#include "core/kafka/store/transaction_table.h"
#include "core/read/topic_view.h"

namespace mortar::kafka {

class OffsetRewinder {
  public:
    using Append = std::function<Result<void>(ByteSpan record)>;

    // forced_epoch: later epochs follow the last forced election; 0 if there was none.
    OffsetRewinder(Log& log, const TopicView& view, LeaderEpoch forced_epoch)
        : log_(&log), view_(&view), forced_epoch_(forced_epoch) {}

    // For each record of the offsets topic, and then once with their sum.
    void on_record(const Record& record);
    void on_loaded(const GroupTable& table);
    // No leader has written to the topic since the election.
    bool is_first_after_election() const { return has_earlier_records_ && !has_later_records_; }

    bool has_work() const;
    // `table` follows what is appended.
    Result<void> run(Fiber& fiber, const GroupTable& table, const Append& append);

  private:
    using ByGroup = std::map<std::string, CommittedOffset>;

    bool must_wait(PartitionKey key) const;
    // The last sequence from before the election, but at most `limit`.
    Result<Sequence> find_old_end(Fiber& fiber, PartitionKey key, Sequence limit) const;
    Result<void> rewind(Fiber& fiber, PartitionKey key, const ByGroup& offsets,
                        const GroupTable& table, const Append& append);

    Log* log_;
    const TopicView* view_;
    LeaderEpoch forced_epoch_;
    bool has_earlier_records_ = false;
    bool has_later_records_ = false;
    GroupTable later_;                           // of the records after the election
    std::map<PartitionKey, ByGroup> unchecked_;  // offsets from before it
};

}  // namespace mortar::kafka
