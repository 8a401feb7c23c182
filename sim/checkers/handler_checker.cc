#include "sim/checkers/handler_checker.h"

#include <fmt/format.h>

namespace mortar::sim {
namespace {

// Guarantee D8: the leader's epoch stands above a 40-bit counter.
constexpr unsigned DELIVERY_ID_EPOCH_SHIFT = 40;

Seen handler_saw(const std::string& group, const client::Message& message, const std::string& but) {
    return {fmt::format("a handler of {} got sequence {} of partition {} (attempt {}) {}", group,
                        message.sequence.value, message.partition.value, message.attempt, but),
            {PartitionKey{message.topic_id, message.partition}, message.sequence.value, group}};
}

}  // namespace

void HandlerChecker::on_handler_started(const std::string& group, ConsumerId consumer,
                                        const client::Message& message) {
    // A slow disk can cause a failover without any injected fault.
    const std::uint64_t leader_epoch = message.delivery_id.value >> DELIVERY_ID_EPOCH_SHIFT;
    if (std::exchange(leader_epoch_, leader_epoch).value_or(leader_epoch) != leader_epoch)
        has_faults_ = true;
    check_consumer(group, consumer, message);
    if (!has_faults_ && !failed_groups_.contains(group)) check_group(group, message);
}

void HandlerChecker::on_ack(const std::string& group, ConsumerId consumer,
                            const client::Message& message) {
    consumers_[{consumer, message.partition}].acked.insert(message.sequence);
    groups_[{group, message.partition}].is_in_handler = false;
}

void HandlerChecker::on_nack(const std::string& group, ConsumerId consumer,
                             const client::Message& message) {
    consumers_[{consumer, message.partition}].nacked.insert(message.sequence);
    failed_groups_.insert(group);
}

void HandlerChecker::check_consumer(const std::string& group, ConsumerId consumer,
                                    const client::Message& message) {
    ConsumerProgress& progress = consumers_[{consumer, message.partition}];
    const std::pair ownership{message.session, message.ownership_epoch};
    if (std::exchange(progress.ownership, ownership) != ownership) progress.first.reset();
    if (!progress.first && message.attempt == 1) progress.first = progress.next = message.sequence;
    // Earlier messages were delivered before this ownership began, and may be in backoff.
    if (!progress.first || message.sequence < *progress.first) return;
    if (progress.nacked.erase(message.sequence) > 0 && message.sequence < progress.next) return;
    while (progress.next < message.sequence && progress.acked.contains(progress.next))
        progress.next = progress.next.next();
    judge(follows(progress.next, message.sequence),
          "the owner of a partition handles each new message once and in order", [&] {
              return handler_saw(group, message, fmt::format("instead of {}", progress.next.value));
          });
    progress.next = message.sequence.next();
}

void HandlerChecker::check_group(const std::string& group, const client::Message& message) {
    const auto [it, is_first] = groups_.try_emplace({group, message.partition});
    GroupProgress& progress = it->second;
    judge(!progress.is_in_handler, "a rebalance waits for a running handler", [&] {
        return handler_saw(group, message,
                           fmt::format("while {} is still being handled", progress.last.value));
    });
    judge(is_first || follows(progress.last.next(), message.sequence),
          "while nothing fails, a group handles each message once and in order", [&] {
              return handler_saw(group, message, fmt::format("after {}", progress.last.value));
          });
    progress = {message.sequence, true};
}

}  // namespace mortar::sim
