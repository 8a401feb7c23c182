#include "sim/model/queue_partition.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "sim/model/backoff.h"

namespace mortar::sim::model {
namespace {

// A leader compares due times with its wall clock at least this often.
constexpr Time WALL_CLOCK_READ_WITHIN = 5 * SECOND;
// For the requests before its own, its own GET, and one read that is repeated after a second.
constexpr Time COLD_WAIT_MAX = 2 * SECOND;
// For its turn in a full cache: four times the 2.5 s for which a block that nobody reads may stay.
constexpr Time CACHE_WAIT_MAX = 10 * SECOND;

Time from_unix_ms(std::uint64_t unix_ms) {
    return static_cast<Time>(std::min<std::uint64_t>(unix_ms, FOREVER / MILLISECOND)) * MILLISECOND;
}

}  // namespace

QueuePartition::QueuePartition(QueueContext& context, const QueueGroup& group, std::uint64_t index,
                               QueuePast& past, const Progress& restored)
    : context_(context),
      group_(group),
      index_(index),
      past_(past),
      next_first_(restored.next_first),
      acknowledged_count_(restored.acknowledged),
      wall_offset_(from_unix_ms(context.host().wall_unix_ms()) - context.now()),
      looked_at_(context.now()) {
    for (const auto& [sequence, stored] : restored.unsettled) {
        Message& message = messages_[sequence];
        message.failures = stored.failures;
        message.deliveries = stored.deliveries;
        message.since = context.now();
        message.released_unix_ms = stored.due_unix_ms;
        set_state(sequence, message,
                  stored.next == Next::DIE        ? State::DYING
                  : stored.next == Next::BACK_OFF ? State::BACKOFF
                  : stored.next == Next::WAIT     ? State::DELAYED
                                                  : State::READY);
    }
    if (past.leader_epoch == 0) note_settled(1, next_first_ - 1);
    if (past.leader_epoch > context.leader_epoch()) return;
    past.leader_epoch = context.leader_epoch();
    past.suspects.clear();
    check_restored(restored);
}

void QueuePartition::check_restored(const Progress& restored) {
    using enum QueuePast::Fate;
    for (const auto& [sequence, committed] : past_.messages) {
        Message* message = find(sequence);
        if (message == nullptr && sequence < next_first_) continue;
        const bool is_kept =
            message != nullptr && message->failures >= committed.failures &&
            (committed.fate == OPEN || (committed.fate == DYING && message->state == State::DYING));
        if (context_.expect(QueueRule::SETTLED_STAYS, is_kept,
                            "a new leader starts from every committed acknowledgement and failure",
                            place(sequence), "it is {}",
                            message == nullptr ? "untouched" : name_of(message->state)))
            message->due_unix_ms = committed.due_unix_ms;
    }
    std::map<std::uint64_t, std::uint64_t> known = past_.maybe_settled;
    for (const auto& [sequence, stored] : restored.unsettled)
        known[sequence] = std::max(known[sequence], sequence + 1);
    std::uint64_t missing = 1;
    for (const auto& [first, end] : known) {
        if (first <= missing) missing = std::max(missing, end);
    }
    context_.expect(QueueRule::ACCOUNTING, missing >= next_first_,
                    "a new leader has every message that nobody has settled", place(missing),
                    "it counts as settled");
}

Place QueuePartition::place(std::uint64_t sequence) const {
    return {group_.name, group_.topic, index_, sequence};
}

const char* QueuePartition::name_of(State state) {
    constexpr const char* NAMES[] = {"ready",         "in flight",
                                     "answered",      "failing",
                                     "being removed", "failing, and that is not committed",
                                     "in backoff",    "delayed",
                                     "dying",         "being settled"};
    return NAMES[static_cast<std::size_t>(state)];
}

QueuePartition::Message* QueuePartition::find(std::uint64_t sequence) {
    const auto found = messages_.find(sequence);
    return found == messages_.end() ? nullptr : &found->second;
}

void QueuePartition::set_state(std::uint64_t sequence, Message& message, State state) {
    ready_.erase(sequence);
    if (message.state == State::LEASED) {
        --std::exchange(message.holder, nullptr)->held_count;
        message.is_in_handler = false;
    }
    message.state = state;
    if (state == State::READY) ready_.insert(sequence);
    if (state == State::LEASED) ++message.holder->held_count;
}

void QueuePartition::note_settled(std::uint64_t first, std::uint64_t count) {
    std::uint64_t& end = past_.maybe_settled[first];
    end = std::max(end, first + count);
}

// --- leases

void QueuePartition::add_holder(std::uint64_t number, std::shared_ptr<LeaseHolder> holder) {
    excused_through_.erase(holder->name);
    context_.expect(QueueRule::ONE_LEASE, holders_.emplace(number, std::move(holder)).second,
                    "the workers of a partition have different numbers", place(), "two have {}",
                    number);
}

void QueuePartition::on_leaving(std::uint64_t number, bool is_clean) {
    leaving_ = {holders_.extract(number).mapped(), is_clean};
}

QueuePartition::Message* QueuePartition::take_available(std::uint64_t sequence) {
    cold_wait_ = {};
    if (sequence >= next_first_) {
        if (!context_.expect(QueueRule::ACCOUNTING, sequence == next_first_,
                             "a group passes over no message", place(next_first_),
                             "it goes on with {}", sequence))
            return nullptr;
        return &messages_[next_first_++];
    }
    Message* message = find(sequence);
    const bool is_over =
        message == nullptr || message->state == State::SETTLING || message->state == State::DYING;
    if (!context_.expect(QueueRule::SETTLED_STAYS, !is_over, "a settled message never returns",
                         place(sequence), "it is taken from the queue again"))
        return nullptr;
    const bool is_free = message->state == State::READY || message->state == State::BACKOFF ||
                         message->state == State::DELAYED;
    return context_.expect(QueueRule::ONE_LEASE, is_free,
                           "a message is leased again only after its last lease has ended",
                           place(sequence), "it is {}{}", name_of(message->state),
                           message->holder ? " with " + message->holder->name : "")
               ? message
               : nullptr;
}

bool QueuePartition::on_leased(std::uint64_t sequence, const std::shared_ptr<LeaseHolder>& holder,
                               std::uint64_t delivery_id, std::uint64_t attempt) {
    Message* message = take_available(sequence);
    if (message == nullptr) return false;
    check_due(sequence, *message);
    if (group_.policy.sharing == Sharing::EXCLUSIVE) {
        const bool is_alone = std::ranges::none_of(messages_, [&holder](const auto& each) {
            return each.second.holder != nullptr && each.second.holder != holder;
        });
        context_.expect(QueueRule::ONE_LEASE, is_alone,
                        "only one member holds messages of an exclusive group's partition",
                        place(sequence), "{} is the second", holder->name);
    }
    context_.expect(QueueRule::ACCOUNTING, attempt == message->deliveries + 1,
                    "every delivery is counted", place(sequence), "number {} follows {}", attempt,
                    message->deliveries);
    ++message->deliveries;
    message->holder = holder;
    message->delivery_id = last_delivery_id_ = delivery_id;
    message->since = context_.now();
    set_state(sequence, *message, State::LEASED);
    return message->failures + 1 >= group_.policy.max_attempts;
}

Time QueuePartition::lease_start(const Message& message) const {
    return std::max(message.since, message.holder->renewed_at.value_or(message.since));
}

void QueuePartition::on_deliveries_ended(const std::vector<std::uint64_t>& failed,
                                         const std::vector<std::uint64_t>& returned) {
    look_at_wall_clock();
    for (const std::uint64_t sequence : returned)
        end_delivery(sequence, false);
    for (const std::uint64_t sequence : failed)
        end_delivery(sequence, true);
    const std::optional<Leaving> left = std::exchange(leaving_, std::nullopt);
    if (!left) return;
    past_.suspects.erase(left->holder->name);
    for (const auto& [sequence, message] : messages_) {
        context_.expect(QueueRule::INNOCENCE, message.holder != left->holder,
                        "the messages of a worker that has gone return at once", place(sequence),
                        "it stays with {}", left->holder->name);
    }
}

void QueuePartition::end_delivery(std::uint64_t sequence, bool has_failed) {
    Message* message = find(sequence);
    if (!context_.expect(QueueRule::ONE_LEASE, message != nullptr && message->holder != nullptr,
                         "only a lease can end", place(sequence), "it is not in flight"))
        return;
    if (!has_failed && requested_ && is_release(*requested_) && requested_->sequence == sequence &&
        requested_->delivery_id == message->delivery_id) {
        requested_.reset();
        --message->deliveries;
        return set_state(sequence, *message, State::READY);
    }
    const LeaseHolder& holder = *message->holder;
    const bool is_released = group_.policy.sharing == Sharing::EXCLUSIVE
                                 ? holder.has_ended || holder.revoked.contains(index_)
                                 : leaving_ && leaving_->holder == message->holder;
    const Time left = lease_start(*message) + group_.shortest_lease - context_.now();
    if (group_.policy.sharing == Sharing::KAFKA && !is_released && !has_failed)
        return set_state(sequence, *message, State::RECALLED);
    context_.expect(QueueRule::ONE_LEASE, is_released || left <= 0,
                    "a worker keeps a message until it answers, its lease runs out or it goes",
                    place(sequence), "{} loses it {} ms early", holder.name, left / MILLISECOND);
    const bool was_running = group_.policy.sharing == Sharing::KAFKA ||
                             (group_.policy.sharing == Sharing::NATIVE && message->is_in_handler);
    context_.expect(QueueRule::ACCOUNTING,
                    has_failed || !was_running || (leaving_ && leaving_->is_clean),
                    "a job fails if its worker dies or its lease runs out while it runs",
                    place(sequence), "it returns from {} without a failure", holder.name);
    if (has_failed) check_blame(sequence, *message);
    if (has_failed && is_newest_leader()) past_.suspects.insert(holder.name);
    set_state(sequence, *message, has_failed ? State::BLAMED : State::READY);
}

void QueuePartition::check_blame(std::uint64_t sequence, const Message& message) {
    context_.expect(QueueRule::INNOCENCE, !leaving_ || !leaving_->is_clean,
                    "nothing fails when a worker leaves in good order", place(sequence),
                    "it fails with {}", message.holder->name);
    if (group_.policy.sharing != Sharing::NATIVE) return;
    std::uint64_t& excused_through = excused_through_[message.holder->name];
    const bool has_waited =
        message.delivery_id <= std::exchange(excused_through, last_delivery_id_) ||
        (group_.shortest_lease == group_.longest_lease &&
         std::ranges::any_of(messages_, [&message](const auto& each) {
             return each.second.holder == message.holder &&
                    each.second.delivery_id < message.delivery_id;
         }));
    context_.expect(QueueRule::INNOCENCE, message.is_in_handler || !has_waited,
                    "a message that only waited behind another one is not blamed", place(sequence),
                    "it fails with {}", message.holder->name);
}

// --- due times

void QueuePartition::look_at_wall_clock() {
    const std::uint64_t wall_unix_ms = context_.host().wall_unix_ms();
    const Time offset = from_unix_ms(wall_unix_ms) - context_.now();
    const Time passed = context_.now() - std::exchange(looked_at_, context_.now());
    const Time change = std::abs(offset - wall_offset_) - 2 * MILLISECOND;
    // No drift exceeds a half, so the wall clock advances by at least two thirds of that time, and by at most twice that time.
    if (change > passed) stepped_at_ = context_.now();
    if (change > 0) {
        const Time least = std::exchange(wall_offset_, offset) - passed / 3;
        while (!past_offsets_.empty() && past_offsets_.back().offset >= least)
            past_offsets_.pop_back();
        past_offsets_.push_back({least, context_.now()});
    }
    for (auto& [sequence, message] : messages_) {
        if (message.due_unix_ms == 0 || message.due_unix_ms > wall_unix_ms) continue;
        message.due_unix_ms = 0;
        if (past_.messages.contains(sequence)) past_.messages[sequence].due_unix_ms = 0;
    }
}

// The leader's timer rests on one of these offsets, so it may be late by what the wall clock has gained since then.
Time QueuePartition::least_recent_offset() {
    while (!past_offsets_.empty() &&
           context_.is_late(past_offsets_.front().until + WALL_CLOCK_READ_WITHIN))
        past_offsets_.pop_front();
    return past_offsets_.empty() ? wall_offset_
                                 : std::min(wall_offset_, past_offsets_.front().offset);
}

void QueuePartition::check_due(std::uint64_t sequence, const Message& message) {
    const std::uint64_t wall_unix_ms = context_.host().wall_unix_ms();
    const std::uint64_t asked =
        message.deliveries == 0 ? context_.host().due_time(place(sequence)).value_or(0) : 0;
    context_.expect(QueueRule::NOT_BEFORE_DUE, asked <= wall_unix_ms,
                    "a message is not delivered before the time in its header", place(sequence),
                    "it comes {} ms early", asked - wall_unix_ms);
    context_.expect(QueueRule::NOT_BEFORE_DUE, message.due_unix_ms <= wall_unix_ms,
                    "a message is not delivered before the delay of its NACK is over",
                    place(sequence), "it comes {} ms early", message.due_unix_ms - wall_unix_ms);
    if (message.due_unix_ms != 0) look_at_wall_clock();
    if (message.state != State::BACKOFF) return;
    const Time left = message.since + shortest_backoff(message.failures) - context_.now();
    context_.expect(QueueRule::NOT_BEFORE_DUE, left <= 0, "a failed message waits for its backoff",
                    place(sequence), "it comes {} ms early", left / MILLISECOND);
}

void QueuePartition::on_deferred(std::uint64_t sequence, std::uint64_t due_unix_ms,
                                 std::uint64_t assumed_unix_ms) {
    const bool was_touched = find(sequence) != nullptr;
    Message* message = take_available(sequence);
    if (message == nullptr) return;
    const std::uint64_t asked = context_.host().due_time(place(sequence)).value_or(assumed_unix_ms);
    const std::uint64_t wall_unix_ms = context_.host().wall_unix_ms();
    // One that was ready, and that the object store withholds, may be tried again shortly.
    constexpr std::uint64_t STORE_RETRY_MS_MAX = 2000;
    const bool waits_for_store =
        was_touched && context_.host().is_cold(place(sequence)) &&
        (context_.host().is_store_late(place()) || context_.host().is_cache_contended()) &&
        due_unix_ms <= wall_unix_ms + STORE_RETRY_MS_MAX;
    context_.expect(QueueRule::NO_IDLE_WORKER,
                    waits_for_store || (asked == due_unix_ms && asked > wall_unix_ms),
                    "a message waits only until the time in its header", place(sequence),
                    "it waits until {} instead of {}", due_unix_ms, asked);
    message->released_unix_ms = due_unix_ms;
    set_state(sequence, *message, State::DELAYED);
}

// --- answers and the ledger

void QueuePartition::on_progress(const Settle& request) {
    Message* message = find(request.sequence);
    if (!context_.expect(
            QueueRule::ONE_LEASE,
            message != nullptr && message->holder && message->delivery_id == request.delivery_id,
            "only the present lease can be renewed", place(request.sequence),
            "delivery {} has ended", request.delivery_id))
        return;
    message->since = context_.now();
    message->is_in_handler = true;
}

void QueuePartition::on_share_answer(std::uint64_t sequence, std::uint64_t holder,
                                     bool is_renewal) {
    Message* message = find(sequence);
    if (!context_.expect(QueueRule::ONE_LEASE,
                         message != nullptr && message->holder == holders_.at(holder),
                         "a share worker answers only for what it holds", place(sequence),
                         "{} does not hold it", holders_.at(holder)->name))
        return;
    message->since = context_.now();
    if (is_renewal) return check_sent(ShareAnswer::RENEW, sequence, "renewed");
    past_.suspects.erase(message->holder->name);
    set_state(sequence, *message, State::ANSWERED);
}

// The broker may release a record by itself, when its worker hangs.
void QueuePartition::check_sent(ShareAnswer answer, std::uint64_t sequence, const char* effect) {
    const QueueHost& host = context_.host();
    context_.expect(
        QueueRule::ACCOUNTING,
        host.was_sent(answer, place(sequence)) ||
            (answer == ShareAnswer::ACCEPT && host.was_sent(ShareAnswer::GAP, place(sequence))),
        "a record gets only the answer that a share worker has sent", place(sequence), "it is {}",
        effect);
}

bool QueuePartition::is_known_delivery(const Settle& request) const {
    const auto found = messages_.find(request.sequence);
    if (found == messages_.end()) return false;
    const Message& message = found->second;
    if (request.kind != Settle::Kind::ACK)
        return message.state == State::LEASED && message.delivery_id == request.delivery_id;
    return message.deliveries > 0 && message.state != State::DYING &&
           message.state != State::SETTLING;
}

bool QueuePartition::is_being_acknowledged(std::uint64_t sequence) const {
    const auto found = messages_.find(sequence);
    return found != messages_.end() && found->second.is_acknowledged;
}

bool QueuePartition::on_appended(const LedgerEntry& entry) {
    using enum LedgerEntry::Type;
    if (entry.type == SKIP || entry.type == EXPIRED) {
        on_passed_over(entry);
        return false;
    }
    const Place where = place(entry.sequence);
    Message* message = find(entry.sequence);
    if (!context_.expect(QueueRule::ACCOUNTING,
                         message != nullptr && message->state != State::SETTLING,
                         "a message is settled once", where, "it gets an entry of type {}",
                         static_cast<int>(entry.type)))
        return false;
    if (message->holder) past_.suspects.erase(message->holder->name);
    if (entry.type == FAIL || entry.type == DEFER) return on_failure(entry, *message);
    const bool is_requested = entry.type == ACK && requested_ &&
                              requested_->kind == Settle::Kind::ACK &&
                              requested_->sequence == entry.sequence;
    if (entry.type == ACK) {
        context_.expect(QueueRule::ACCOUNTING, is_requested || message->state == State::ANSWERED,
                        "only a worker acknowledges a message", where, "nobody has asked for it");
        if (!is_requested) check_sent(ShareAnswer::ACCEPT, entry.sequence, "acknowledged");
        message->is_acknowledged = true;
        requested_.reset();
    } else {
        context_.expect(QueueRule::INNOCENCE, message->state == State::DYING,
                        "a message dies only if it was rejected or has used up its attempts", where,
                        "it is {}", name_of(message->state));
    }
    if (entry.type == INTENT) return false;
    set_state(entry.sequence, *message, State::SETTLING);
    note_settled(entry.sequence, 1);
    return is_requested;
}

bool QueuePartition::on_failure(const LedgerEntry& entry, Message& message) {
    using enum Settle::Kind;
    const bool is_requested = message.state != State::BLAMED && message.state != State::ANSWERED;
    Settle::Kind cause = RETRY;
    if (message.state == State::ANSWERED && entry.failures == message.failures) {
        cause = REJECT;
        check_sent(ShareAnswer::REJECT, entry.sequence, "rejected");
    }
    if (is_requested) {
        const bool is_current = message.holder != nullptr && requested_ &&
                                requested_->sequence == entry.sequence &&
                                requested_->delivery_id == message.delivery_id;
        if (!context_.expect(QueueRule::ONE_LEASE, is_current,
                             "a NACK ends only the lease that it names", place(entry.sequence),
                             "it fails while it is {}", name_of(message.state)))
            return false;
        context_.expect(QueueRule::INNOCENCE, !is_release(*requested_),
                        "a job that its worker releases does not fail", place(entry.sequence),
                        "it has failure {}", entry.failures);
        cause = requested_->kind;
    } else {
        requested_.reset();
    }
    check_failure(entry, message, cause);
    requested_.reset();
    message.failures = entry.failures;
    message.since = context_.now();
    message.released_unix_ms = message.due_unix_ms = entry.due_unix_ms;
    set_state(entry.sequence, message, State::FAILING);
    return is_requested;
}

void QueuePartition::check_failure(const LedgerEntry& entry, const Message& message,
                                   Settle::Kind cause) {
    using enum Settle::Kind;
    const bool is_delayed = requested_ && requested_->delay_ms;
    const std::uint64_t failures = message.failures + (cause == REJECT ? 0 : 1);
    const Next next = cause == REJECT || failures >= group_.policy.max_attempts ? Next::DIE
                      : is_delayed                                              ? Next::WAIT
                      : cause == RETRY                                          ? Next::BACK_OFF
                                                                                : Next::REDELIVER;
    context_.expect(QueueRule::INNOCENCE, entry.failures == failures && entry.next == next,
                    "a failure is counted once, and leads to what its cause and the limit say",
                    place(entry.sequence), "failure {} with mark {} instead of {} with {}",
                    entry.failures, static_cast<int>(entry.next), failures, static_cast<int>(next));
    if (next != Next::WAIT) return;
    const std::uint64_t asked = context_.host().wall_unix_ms() + requested_->delay_ms.value_or(0);
    context_.expect(QueueRule::NOT_BEFORE_DUE,
                    entry.due_unix_ms >= asked && entry.due_unix_ms <= asked + 1,
                    "a NACK delays its message by the time that it names", place(entry.sequence),
                    "it is due at {} instead of {}", entry.due_unix_ms, asked);
}

void QueuePartition::on_passed_over(const LedgerEntry& entry) {
    const Place where = place(entry.sequence);
    const QueueHost& host = context_.host();
    const bool is_skip = entry.type == LedgerEntry::Type::SKIP;
    const bool hides_message = is_skip && (group_.policy.reads_uncommitted
                                               ? host.has_uncommitted_message(where, entry.count)
                                               : host.has_message(where, entry.count));
    context_.expect(QueueRule::ACCOUNTING, entry.sequence <= next_first_ && !hides_message,
                    "only a sequence without a message is skipped", where,
                    "{} are skipped from here, and {} is next", entry.count, next_first_);
    const std::uint64_t end = entry.sequence + entry.count;
    for (std::uint64_t sequence = entry.sequence; sequence < std::min(end, next_first_);
         ++sequence) {
        Message* message = find(sequence);
        if (!context_.expect(
                QueueRule::ACCOUNTING,
                message != nullptr && !message->holder && message->state != State::SETTLING,
                "a message that a worker holds or has settled is not passed over", place(sequence),
                "it is {}", message == nullptr ? "settled" : name_of(message->state)))
            return;
        ready_.erase(sequence);
        messages_.erase(sequence);
    }
    next_first_ = std::max(next_first_, end);
    note_settled(entry.sequence, entry.count);
}

void QueuePartition::on_committed(const LedgerEntry& entry) {
    using enum LedgerEntry::Type;
    using Fate = QueuePast::Fate;
    if (entry.type == SKIP || entry.type == EXPIRED || entry.type == INTENT) return;
    context_.expect(QueueRule::SETTLED_STAYS, context_.host().is_durable(entry),
                    "an answer counts only after a majority has synced it", place(entry.sequence),
                    "too few disks hold the entry of type {}", static_cast<int>(entry.type));
    QueuePast::Committed& committed = past_.messages[entry.sequence];
    if (entry.type != FAIL && entry.type != DEFER) {
        committed.fate = entry.type == ACK ? Fate::ACKNOWLEDGED : Fate::DEAD;
        if (entry.type == ACK) ++acknowledged_count_;
        messages_.erase(entry.sequence);
        return;
    }
    if (!messages_.contains(entry.sequence)) return;  // retention has overtaken the failure
    Message& message = messages_.at(entry.sequence);
    if (is_newest_leader()) {
        committed = {entry.next == Next::DIE ? Fate::DYING : Fate::OPEN, entry.failures,
                     message.due_unix_ms};
    }
    if (message.state != State::FAILING) return;
    set_state(entry.sequence, message,
              entry.next == Next::DIE        ? State::DYING
              : entry.next == Next::BACK_OFF ? State::BACKOFF
              : entry.next == Next::WAIT     ? State::DELAYED
                                             : State::READY);
}

// --- what can be sent

bool QueuePartition::is_deliverable(std::uint64_t sequence) const {
    const bool is_next =
        sequence == next_first_ && messages_.size() < context_.settings().unsettled_max;
    return (is_next || ready_.contains(sequence)) &&
           context_.host().readable_end(group_.topic, index_).value_or(0) >= sequence;
}

std::optional<std::uint64_t> QueuePartition::deliverable() const {
    const std::uint64_t sequence = ready_.empty() ? next_first_ : *ready_.begin();
    return is_deliverable(sequence) ? std::optional(sequence) : std::nullopt;
}

// The broker may release a due message before the model insists on it, above all after a step of its clock.
bool QueuePartition::is_behind_store(std::uint64_t sequence) const {
    const std::uint64_t wall_unix_ms = context_.host().wall_unix_ms();
    const auto lowest = std::ranges::find_if(messages_, [wall_unix_ms](const auto& each) {
        const Message& message = each.second;
        return message.state == State::READY ||
               (message.state == State::DELAYED && message.released_unix_ms <= wall_unix_ms);
    });
    return context_.host().is_cold(
        place(lowest == messages_.end() ? sequence : std::min(sequence, lowest->first)));
}

void QueuePartition::check_cold_wait(bool is_awaited) {
    const std::optional<Time> seen_at = std::exchange(cold_wait_.seen_at, std::nullopt);
    if (!is_awaited && cold_wait_.total == 0) return;
    const QueueHost& host = context_.host();
    const std::optional<std::uint64_t> sequence = deliverable();
    if (!sequence || !is_behind_store(*sequence) || host.is_store_late(place()) ||
        !host.can_read_index(place())) {
        cold_wait_ = {};
        return;
    }
    if (*sequence != cold_wait_.sequence) {
        cold_wait_ = {.sequence = *sequence};
    } else if (is_awaited && seen_at) {
        cold_wait_.total += context_.now() - *seen_at;
        if (host.is_cache_contended()) cold_wait_.for_cache += context_.now() - *seen_at;
    }
    if (!is_awaited) return;
    cold_wait_.seen_at = context_.now();
    const Time limit = COLD_WAIT_MAX + std::min(cold_wait_.for_cache, CACHE_WAIT_MAX);
    context_.expect(QueueRule::NO_IDLE_WORKER, cold_wait_.total <= limit,
                    "workers wait only briefly for a message from an object store that works",
                    place(*sequence), "they have waited for {} ms", cold_wait_.total / MILLISECOND);
}

void QueuePartition::check_timers() {
    look_at_wall_clock();
    const bool knows_time = !stepped_at_ || context_.is_late(*stepped_at_ + WALL_CLOCK_READ_WITHIN);
    const Time timer_offset = least_recent_offset();
    for (auto& [sequence, message] : messages_) {
        if (message.state == State::LEASED) {
            const Time end = lease_start(message) + group_.longest_lease;
            context_.expect(QueueRule::INNOCENCE,
                            message.holder->is_unheard || !context_.is_late(end),
                            "a silent worker holds a message only until its lease runs out",
                            place(sequence), "it is {} ms overdue with {}",
                            (context_.now() - end) / MILLISECOND, message.holder->name);
            continue;
        }
        context_.expect(QueueRule::ONE_LEASE, message.state != State::RECALLED,
                        "only retention takes a record from a share worker without a failure",
                        place(sequence), "it has not expired");
        const bool is_over =
            message.state == State::BACKOFF
                ? context_.is_late(message.since + longest_backoff(message.failures))
                : message.state == State::DELAYED && knows_time &&
                      context_.is_late(from_unix_ms(message.released_unix_ms) - timer_offset);
        if (is_over) set_state(sequence, message, State::READY);
    }
}

void QueuePartition::check_status(const Status& reported) const {
    std::uint64_t in_flight = 0;
    std::uint64_t waiting = 0;
    for (const auto& [sequence, message] : messages_) {
        in_flight += message.state == State::LEASED ? 1 : 0;
        waiting += message.state == State::READY || message.state == State::BACKOFF ||
                           message.state == State::DELAYED
                       ? 1
                       : 0;
    }
    const std::uint64_t lowest = messages_.empty() ? next_first_ : messages_.begin()->first;
    context_.expect(
        QueueRule::ACCOUNTING,
        reported.ack_floor < lowest && reported.next_first == next_first_ &&
            reported.in_flight == in_flight && reported.to_redeliver == waiting &&
            reported.unsettled == messages_.size() && reported.acknowledged == acknowledged_count_,
        "a leader reports the true state of a queue", place(),
        "floor {}, next {}, {} in flight, {} waiting, {} unsettled and {} acknowledged, instead of "
        "{}, {}, {}, {}, {} and {}",
        reported.ack_floor, reported.next_first, reported.in_flight, reported.to_redeliver,
        reported.unsettled, reported.acknowledged, lowest - 1, next_first_, in_flight, waiting,
        messages_.size(), acknowledged_count_);
}

}  // namespace mortar::sim::model
