#include "core/produce/commit_waiters.h"

#include <algorithm>
#include <utility>

namespace mortar {

void CommitWaiters::add(PartitionKey key, Waiter&& waiter) {
    MORTAR_ASSERT(waiter.completion.is_pending());
    Queue& queue = queue_of(key);
    MORTAR_ASSERT(queue.empty() || queue.back().deadline <= waiter.deadline);
    ++count_;
    if (queue.empty() || queue.back().sequence <= waiter.sequence)
        return queue.push_back(std::move(waiter));
    // A retry must not wait for what is newer than its original, or a response behind it on the same connection would report an
    // older commit_seq.
    const auto newer = std::ranges::upper_bound(queue, waiter.sequence, {}, &Waiter::sequence);
    waiter.deadline = std::min(waiter.deadline, newer->deadline);
    queue.insert(newer, std::move(waiter));
}

MonoTime CommitWaiters::complete(PartitionKey key, PublishReceipt committed) {
    const auto found = queues_.find(key);
    if (found == queues_.end()) return NEVER;
    Queue& queue = found->second;
    MonoTime first_deadline = NEVER;
    while (!queue.empty() && queue.front().sequence <= committed.commit_seq) {
        first_deadline = std::min(first_deadline, queue.front().deadline);
        committed.sequence = queue.front().sequence;
        committed.is_duplicate = queue.front().is_duplicate;
        complete_first(queue, committed);
    }
    return first_deadline;
}

void CommitWaiters::fail(PartitionKey key, const Error& error) {
    const auto found = queues_.find(key);
    if (found == queues_.end()) return;
    while (!found->second.empty())
        complete_first(found->second, error);
    recycle(found);
}

void CommitWaiters::fail_all(const Error& error) {
    while (has_partitions())
        fail(queues_.begin()->first, error);
    MORTAR_ASSERT(count_ == 0);
}

std::vector<PartitionKey> CommitWaiters::overdue_partitions(MonoTime now) const {
    std::vector<PartitionKey> keys;
    for (const auto& [key, queue] : queues_) {
        if (!queue.empty() && queue.front().deadline <= now) keys.push_back(key);
    }
    return keys;
}

void CommitWaiters::fail_overdue(PartitionKey key, MonoTime now, const Error& error) {
    Queue& queue = queue_of(key);
    while (!queue.empty() && queue.front().deadline <= now)
        complete_first(queue, error);
}

void CommitWaiters::forget_idle() {
    for (auto at = queues_.begin(); at != queues_.end();) {
        const auto current = at++;
        if (current->second.empty()) recycle(current);
    }
    MORTAR_ASSERT(has_partitions() == (count_ > 0));
}

MonoTime CommitWaiters::next_deadline() const {
    MonoTime earliest = NEVER;
    for (const auto& [key, queue] : queues_) {
        if (!queue.empty()) earliest = std::min(earliest, queue.front().deadline);
    }
    return earliest;
}

CommitWaiters::Queue& CommitWaiters::queue_of(PartitionKey key) {
    const auto at = queues_.lower_bound(key);
    if (at != queues_.end() && at->first == key) return at->second;
    if (spares_.empty()) return queues_.try_emplace(at, key)->second;
    Queues::node_type spare = std::move(spares_.back());
    spares_.pop_back();
    spare.key() = key;
    return queues_.insert(at, std::move(spare))->second;
}

void CommitWaiters::complete_first(Queue& queue, const Result<PublishReceipt>& outcome) {
    const std::size_t count_before = count_;
    MORTAR_ASSERT(count_before >= queue.size());
    queue.front().completion.complete(outcome);
    MORTAR_ASSERT(count_ == count_before);  // the callback has not published
    queue.pop_front();
    --count_;
}

void CommitWaiters::recycle(Queues::iterator idle) {
    MORTAR_ASSERT(idle->second.empty());
    spares_.push_back(queues_.extract(idle));
}

}  // namespace mortar
