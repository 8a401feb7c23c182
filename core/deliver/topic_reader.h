// TopicReader serves LOCATE and READ, which look at a topic's messages without a group and change nothing.
// Errors:   those of TopicView and of check_lease; QUORUM_LOST if the disk cannot be read.
// Suspends: locate, read.
#pragma once

#include <functional>

#include "core/deliver/topic_view.h"

namespace mortar {

class TopicReader {
  public:
    TopicReader(Env& env, const TopicView& view, std::function<Result<void>()> check_lease)
        : env_(env), view_(view), check_lease_(std::move(check_lease)) {}

    Result<std::vector<wire::Location>> locate(Fiber& fiber, const wire::Locate& request);
    // arrived_at: when the request's wait began.
    Result<wire::ReadResultWriter> read(Fiber& fiber, const wire::Read& request,
                                        MonoTime arrived_at);

  private:
    Result<Sequence> resolve(Fiber& fiber, PartitionKey key, const wire::Locate& request);
    Result<Sequence> first_at_or_after(Fiber& fiber, PartitionKey key, std::uint64_t unix_ms);
    // False once the result is full.
    Result<bool> read_partition(Fiber& fiber, const wire::Read& request, wire::Position position,
                                wire::ReadResultWriter& result);
    // At least one record.
    Result<RecordBatch> read_records(Fiber& fiber, TopicId topic_id, const wire::Position& from,
                                     std::uint64_t count_max, std::uint64_t bytes_max);

    Env& env_;
    const TopicView& view_;
    std::function<Result<void>()> check_lease_;
};

}  // namespace mortar
