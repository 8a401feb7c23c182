// What the tap needs from the checkers of work queues.
#pragma once

#include "sim/base/checker.h"
#include "sim/model/queue_context.h"

namespace mortar::sim {

class QueueJudge {
  public:
    virtual ~QueueJudge() = default;

    virtual model::QueueHistory& history() = 0;
    virtual void count(model::QueueRule rule) = 0;
    virtual void report(model::QueueRule rule, const char* promise, Seen seen) = 0;
    virtual bool is_replay(PartitionKey log, std::uint64_t sequence) = 0;
    // Nothing for a message whose due time the workload has not named.
    virtual std::optional<std::uint64_t> due_time(PartitionKey log, std::uint64_t sequence) = 0;
    // As QueueHost::was_sent.
    virtual bool was_sent(model::ShareAnswer answer, PartitionKey log, std::uint64_t sequence) = 0;
};

}  // namespace mortar::sim
