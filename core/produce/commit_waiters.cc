#include "core/produce/commit_waiters.h"

#include <algorithm>
#include <utility>

namespace mortar {
namespace {

// For so long, slow commits of other partitions count as progress.
constexpr Duration QUEUED_TIME_MAX = seconds(8);

bool has_outcome(const CommitWaiters::Waiter& waiter) {
    return !waiter.completion.is_pending();
}

}  // namespace

void CommitWaiters::add(PartitionKey key, std::span<Waiter> waiters) {
    Queue& queue = queue_of(key);
    for (Waiter& waiter : waiters)
        insert(queue, std::move(waiter));
}

void CommitWaiters::insert(Queue& queue, Waiter&& waiter) {
    MORTAR_ASSERT(waiter.completion.is_pending());
    std::deque<Waiter>& waiters = queue.waiters;
    MORTAR_ASSERT(waiters.empty() || waiters.back().since <= waiter.since);
    ++count_;
    queue.bytes += waiter.bytes;
    if (!queue.is_stalled) load_bytes_ += waiter.bytes;
    load_at_last_append_ = load_bytes_;
    waiter.load_bytes = static_cast<std::uint32_t>(
        std::min<std::uint64_t>(std::max(load_bytes_, queue.bytes), UINT32_MAX));
    if (waiters.empty() || waiters.back().sequence <= waiter.sequence)
        return waiters.push_back(std::move(waiter));
    // A retry must not wait for what is newer than its original, or a response behind it on the same connection would report an
    // older commit_seq.
    const auto newer = std::ranges::upper_bound(waiters, waiter.sequence, {}, &Waiter::sequence);
    waiter.since = newer->since;
    waiters.insert(newer, std::move(waiter));
}

MonoTime CommitWaiters::complete(PartitionKey key, PublishReceipt committed, MonoTime now) {
    const auto found = queues_.find(key);
    if (found == queues_.end()) return NEVER;
    Queue& queue = found->second;
    queue.committed_at = now;
    set_stalled(queue, false);
    // Partitions commit in groups, and the last of a group has waited under the load of all. The smallest window still takes
    // such a sample for unloaded: the broker's own records may keep it overfull, and it must be able to grow on a slow disk.
    const std::uint64_t load_at_commit = window_.bytes() > CommitWindow::BYTES_MIN
                                             ? std::max(load_bytes_, load_at_last_append_)
                                             : load_bytes_;
    CommitWindow::Sample newest;
    MonoTime first_since = NEVER;
    while (!queue.waiters.empty() && queue.waiters.front().sequence <= committed.commit_seq) {
        const Waiter& waiter = queue.waiters.front();
        first_since = std::min(first_since, waiter.since);
        if (waiter.bytes > 0)
            newest = {now - waiter.since, waiter.bytes, waiter.load_bytes, load_at_commit};
        committed.sequence = waiter.sequence;
        committed.is_duplicate = waiter.bytes == 0;
        complete_first(queue, committed);
    }
    if (newest.bytes > 0) window_.on_committed(newest);
    if (first_since <= now - QUORUM_TIMEOUT / 2) slow_commit_at_ = now;
    return first_since;
}

void CommitWaiters::fail(PartitionKey key, const Error& error) {
    const auto found = queues_.find(key);
    if (found == queues_.end()) return;
    while (!found->second.waiters.empty())
        complete_first(found->second, error);
    recycle(found);
}

void CommitWaiters::fail_all(const Error& error) {
    while (has_partitions())
        fail(queues_.begin()->first, error);
    MORTAR_ASSERT(count_ == 0 && load_bytes_ == 0);
}

std::vector<PartitionKey> CommitWaiters::fail_overdue(MonoTime now) {
    const Result<PublishReceipt> timed_out = make_error(ErrorCode::TIMED_OUT);
    const Result<PublishReceipt> unconfirmed =
        make_error(ErrorCode::READ_ONLY_DEGRADED,
                   "it was not confirmed in time: the outcome is unknown, send the same PUB again");
    std::vector<PartitionKey> stalled;
    for (auto& [key, queue] : queues_) {
        std::deque<Waiter>& waiters = queue.waiters;
        if (!queue.is_stalled && !waiters.empty() && stalls_at(queue, waiters.front()) <= now) {
            set_stalled(queue, true);
            stalled.push_back(key);
        }
        auto at = waiters.begin();
        for (; at != waiters.end() && at->since + QUORUM_TIMEOUT <= now; ++at) {
            if (at->deadline <= now) finish(queue, *at, timed_out);
            if (at->deadline == NEVER && stalls_at(queue, *at) <= now)
                finish(queue, *at, unconfirmed);
        }
        waiters.erase(std::remove_if(waiters.begin(), at, has_outcome), at);
    }
    return stalled;
}

void CommitWaiters::fail_early(const Error& error) {
    for (auto& [key, queue] : queues_) {
        for (Waiter& waiter : queue.waiters) {
            if (waiter.deadline != NEVER) finish(queue, waiter, error);
        }
        std::erase_if(queue.waiters, has_outcome);
    }
}

MonoTime CommitWaiters::stalls_at(const Queue& queue, const Waiter& waiter) const {
    const MonoTime moved_at = std::max(waiter.since, queue.committed_at);
    return std::clamp(slow_commit_at_, moved_at, moved_at + QUEUED_TIME_MAX) + QUORUM_TIMEOUT;
}

void CommitWaiters::set_stalled(Queue& queue, bool is_stalled) {
    if (std::exchange(queue.is_stalled, is_stalled) == is_stalled) return;
    load_bytes_ = is_stalled ? load_bytes_ - queue.bytes : load_bytes_ + queue.bytes;
}

bool CommitWaiters::has_waiters(PartitionKey key) const {
    const auto found = queues_.find(key);
    return found != queues_.end() && !found->second.waiters.empty();
}

void CommitWaiters::forget_idle() {
    for (auto at = queues_.begin(); at != queues_.end();) {
        const auto current = at++;
        if (current->second.waiters.empty()) recycle(current);
    }
    MORTAR_ASSERT(has_partitions() == (count_ > 0));
}

MonoTime CommitWaiters::oldest_since() const {
    MonoTime earliest = NEVER;
    for (const auto& [key, queue] : queues_) {
        if (!queue.waiters.empty()) earliest = std::min(earliest, queue.waiters.front().since);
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
    finish(queue, queue.waiters.front(), outcome);
    queue.waiters.pop_front();
}

void CommitWaiters::finish(Queue& queue, Waiter& waiter, const Result<PublishReceipt>& outcome) {
    const std::size_t count_before = count_;
    waiter.completion.complete(outcome);
    MORTAR_ASSERT(count_ == count_before);  // the callback has not published
    queue.bytes -= waiter.bytes;
    if (!queue.is_stalled) load_bytes_ -= waiter.bytes;
    --count_;
}

void CommitWaiters::recycle(Queues::iterator idle) {
    MORTAR_ASSERT(idle->second.waiters.empty() && idle->second.bytes == 0);
    idle->second.is_stalled = false;
    spares_.push_back(queues_.extract(idle));
}

}  // namespace mortar
