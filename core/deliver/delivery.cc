#include "core/deliver/delivery.h"

#include "core/base/assert.h"
#include "core/deliver/delivery_core.h"
#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr Duration LEDGER_READ_RETRY_DELAY = seconds(1);

}  // namespace

std::unique_ptr<Delivery> Delivery::open(Env& env, MetadataLog& metadata,
                                         PartitionTable& partitions, const Admission& admission,
                                         Publisher::Term term, DeliveryOptions options) {
    auto core = std::make_unique<DeliveryCore>(env, metadata, partitions, admission,
                                               std::move(term), std::move(options));
    core->start();
    return core;
}

DeliveryCore::DeliveryCore(Env& env, MetadataLog& metadata, PartitionTable& partitions,
                           const Admission& admission, Publisher::Term term,
                           DeliveryOptions options)
    : env_(env),
      metadata_(metadata),
      partitions_(partitions),
      options_(std::move(options)),
      jitter_(env.rng.stream("deliver.backoff")),
      ledger_(env, timers_, metadata, partitions, ledger_options()),
      letters_(env, partitions, admission, std::move(term)),
      fibers_(env.scheduler),
      gathering_(timers_, [this] { end_gathering(); }) {}

DeliveryCore::~DeliveryCore() {
    // A consumer and its session hold each other; after a kill nobody else takes them apart.
    for (const auto& [group_id, state] : groups_) {
        for (const auto& [member_id, consumer] : state->consumers) {
            consumer->session->consumers.clear();
            consumer->session->notices.clear();
        }
        state->consumers.clear();
    }
}

Ledger::Options DeliveryCore::ledger_options() {
    Ledger::Options ledger;
    ledger.leader_epoch = options_.leader_epoch;
    ledger.bytes_min = options_.ledger_bytes_min;
    ledger.wait_carried_out = options_.wait_carried_out;
    ledger.on_failed = options_.on_ledger_failed;
    ledger.keys = [this] {
        std::vector<LedgerKey> keys;
        for (const auto& [group_id, state] : groups_) {
            for (std::size_t i = 0; i < state->partitions.size(); ++i)
                keys.push_back({group_id, PartitionIndex(static_cast<std::uint16_t>(i))});
        }
        return keys;
    };
    ledger.encode_cursor = [this](LedgerKey key, ByteVector& into) {
        const auto found = groups_.find(key.group_id);
        if (found == groups_.end() || found->second->is_removed) return false;
        found->second->partitions[key.partition.value]->book().encode_cursor(into);
        return true;
    };
    return ledger;
}

void DeliveryCore::start() {
    fibers_.spawn("deliver.timers", [this](Fiber& fiber) { timers_.run(fiber, env_.clock); });
    fibers_.spawn("deliver.load", [this](Fiber& fiber) { load(fiber); });
}

// Damage is repaired from a peer, or waits for a human: guessing would deliver what was acknowledged.
void DeliveryCore::load(Fiber& fiber) {
    const auto start_of = [this](LedgerKey key) -> std::optional<Sequence> {
        const ConsumerGroup* group = metadata_.catalog().find_group(key.group_id);
        if (group == nullptr || key.partition.value >= group->start_after.size()) return {};
        return group->start_after[key.partition.value];
    };
    std::string told;
    while (true) {
        Result<Ledger::Cursors> cursors = ledger_.read(fiber, start_of);
        if (cursors.is(ErrorCode::CANCELLED) || stopping_) return;
        if (cursors.ok()) {
            load_groups(std::move(cursors).value());
            note_unreadable_cursors();
            break;
        }
        has_load_failed_ = true;
        const std::string reason = cursors.error().to_string();
        if (std::exchange(told, reason) != reason)
            env_.log.error("ledger_unavailable", {{"reason", reason}});
        const MonoTime retry_at = deadline_after(env_.clock, LEDGER_READ_RETRY_DELAY);
        if (!env_.scheduler.sleep_until(fiber, retry_at).ok()) return;
    }
    ledger_.start(fibers_);
    is_loaded_ = true;
    loaded_.notify_all();
    start_burials();
}

void DeliveryCore::load_groups(Ledger::Cursors cursors) {
    for (const auto& [group_id, group] : metadata_.catalog().groups()) {
        const std::shared_ptr<LiveGroup> state = make_live_group(group, std::move(cursors));
        groups_.emplace(group_id, state);
        // What was sent to a group was committed. A log that ends before is not torn but damaged.
        for (std::size_t i = 0; i < state->partitions.size(); ++i) {
            const PartitionKey key{group.topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
            const Sequence next_first = state->partitions[i]->book().next_first();
            partitions_.note_committed(key, Sequence(next_first.value - 1));
        }
        // Their connections ended with the last term. They leave together.
        state->awaited_count = group.members.size();
        if (state->awaited_count > 0) queue_change(state);
    }
    gathering_.arm(deadline_after(env_.clock, GATHERING_MAX));
}

void DeliveryCore::note_unreadable_cursors() {
    for (const auto& [key, error] : ledger_.unreadable_cursors()) {
        const ConsumerGroup* group = metadata_.catalog().find_group(key.group_id);
        if (group == nullptr) continue;  // deleted while the ledger was read
        const std::string partition = std::to_string(key.partition.value);
        env_.log.error(
            "cursor_unreadable",
            {{"group", group->name}, {"partition", partition}, {"reason", error.to_string()}});
        unavailable_groups_.emplace(
            key.group_id,
            make_error(ErrorCode::DIVERGENT_COMMITTED,
                       "the group's cursor for partition " + partition + " cannot be decoded (" +
                           error.detail + "): delete the group to start it again"));
    }
}

// cursors: what the ledger knows; of a new group nothing.
std::shared_ptr<LiveGroup> DeliveryCore::make_live_group(const ConsumerGroup& group,
                                                         Ledger::Cursors&& cursors) {
    auto state = std::make_shared<LiveGroup>();
    state->group_id = group.group_id;
    state->topic_id = group.topic_id;
    const GroupPartition::Parts parts{
        env_,
        timers_,
        jitter_,
        ledger_,
        {options_.delivery_max_attempts, options_.delivery_lease, options_.unsettled_count_max},
        [this] {
            const Partition* log = ledger_.log();
            if (log != nullptr && options_.on_overdue) options_.on_overdue(*log);
        },
        [this](LedgerKey key) { queue_burial(key); },
        [this, topic_id = group.topic_id](LedgerKey key, Sequence sequence) {
            note_latency({topic_id, key.partition}, sequence);
        }};
    for (std::size_t i = 0; i < group.start_after.size(); ++i) {
        const PartitionIndex partition(static_cast<std::uint16_t>(i));
        const LedgerKey key{group.group_id, partition};
        const auto known = cursors.find(key);
        const Cursor cursor =
            known == cursors.end() ? Cursor(group.start_after[i]) : std::move(known->second);
        state->partitions.push_back(std::make_unique<GroupPartition>(parts, key, cursor));
    }
    return state;
}

Result<void> DeliveryCore::wait_loaded(Fiber& fiber) {
    const MonoTime deadline = deadline_after(env_.clock, LEAVE_WAIT_MAX);
    while (!is_loaded_) {
        if (stopping_) return make_error(ErrorCode::METADATA_READ_ONLY, "the node is stopping");
        const Result<void> waited = loaded_.wait(fiber, deadline);
        if (waited.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::QUORUM_LOST,
                              "the delivery ledger cannot be read at present: retry later");
        MORTAR_TRY(waited);
    }
    return {};
}

void DeliveryCore::end_group(GroupId group_id) {
    const auto it = groups_.find(group_id);
    if (it == groups_.end() || it->second->is_removed) return;
    const std::shared_ptr<LiveGroup> state = it->second;
    const bool is_topic_gone = metadata_.catalog().find_topic(state->topic_id) == nullptr;
    state->is_removed = true;
    unavailable_groups_.erase(group_id);
    if (is_topic_gone) {
        tally_.deleted_groups.erase(state->topic_id);
    } else {
        add_totals(*state, tally_.deleted_groups[state->topic_id]);
    }
    ++tally_.deleted_group_count;
    for (const auto& partition : state->partitions)
        partition->end(make_error(ErrorCode::UNKNOWN_MEMBER, "the group was deleted"));
    state->changed.notify_all();
    while (!state->consumers.empty())
        end_consumer(state->consumers.begin()->second,
                     is_topic_gone ? EndReason::TOPIC_DELETED : EndReason::GROUP_DELETED);
}

Result<void> DeliveryCore::remove_group(Fiber& fiber, GroupId group_id) {
    const auto it = groups_.find(group_id);
    if (it == groups_.end()) return {};
    const std::shared_ptr<LiveGroup> state = it->second;
    MORTAR_ASSERT(state->is_removed);
    // A fiber that reads the partition's log must be out of it before the log goes.
    while (state->dispatch_count > 0)
        MORTAR_TRY(state->changed.wait(fiber));
    groups_.erase(group_id);
    return {};
}

std::vector<Delivery::PartitionState> DeliveryCore::group_state(GroupId group_id) const {
    std::vector<PartitionState> states;
    const auto it = groups_.find(group_id);
    if (it == groups_.end()) return states;
    states.reserve(it->second->partitions.size());
    for (std::size_t i = 0; i < it->second->partitions.size(); ++i) {
        PartitionState state;
        state.partition = PartitionIndex(static_cast<std::uint16_t>(i));
        const Partition* source = partitions_.find({it->second->topic_id, state.partition});
        if (source != nullptr && source->is_end_known()) state.last_seq = source->commit_seq();
        const DeliveryBook& book = it->second->partitions[i]->book();
        state.ack_floor = book.settled().ack_floor();
        state.settled_above_floor = book.settled().count_above_floor();
        state.in_flight = book.in_flight_count();
        state.waiting_retry = book.waiting_count();
        state.ready = book.ready_count();
        state.unsettled = book.unsettled_count();
        state.next_first = book.next_first();
        state.acknowledged = book.counts().acknowledged;
        state.dead = book.counts().dead;
        state.parked = book.counts().parked;
        states.push_back(state);
    }
    return states;
}

GroupTotals DeliveryCore::group_totals(GroupId group_id) const {
    GroupTotals totals;
    const auto it = groups_.find(group_id);
    if (it != groups_.end()) add_totals(*it->second, totals);
    return totals;
}

void DeliveryCore::add_totals(const LiveGroup& group, GroupTotals& totals) const {
    for (std::size_t i = 0; i < group.partitions.size(); ++i) {
        const PartitionIndex partition(static_cast<std::uint16_t>(i));
        const Partition* stored = partitions_.find({group.topic_id, partition});
        const DeliveryBook& book = group.partitions[i]->book();
        totals.add(book, book.start_after(),
                   stored == nullptr ? Sequence(0) : stored->commit_seq());
    }
}

void DeliveryCore::note_latency(PartitionKey key, Sequence sequence) {
    const Partition* partition = partitions_.find(key);
    if (partition == nullptr) return;
    const MonoTime now = env_.clock.now();
    if (const std::optional<MonoTime> appended_at = partition->arrivals().time_of(sequence))
        tally_.latencies.add(now, now - *appended_at);
}

std::vector<Delivery::ParkedMessage> DeliveryCore::parked_messages(GroupId group_id,
                                                                   std::size_t count_max) const {
    std::vector<ParkedMessage> messages;
    const auto it = groups_.find(group_id);
    if (it == groups_.end()) return messages;
    for (std::size_t i = 0; i < it->second->partitions.size() && messages.size() < count_max; ++i) {
        const PartitionIndex partition(static_cast<std::uint16_t>(i));
        const std::string_view reason = park_reason({it->second->topic_id, partition});
        const DeliveryBook& book = it->second->partitions[i]->book();
        for (const Sequence sequence : book.parked(count_max - messages.size()))
            messages.push_back({partition, sequence, reason});
    }
    return messages;
}

bool DeliveryCore::is_stalled(GroupId group_id) const {
    const auto it = groups_.find(group_id);
    if (it == groups_.end() || it->second->starved_since == NEVER) return false;
    if (it->second->starved_since + STALL_TIME > env_.clock.now()) return false;
    if (options_.check_lease && !options_.check_lease().ok()) return false;
    // Who asked may have left, or settled late.
    return std::ranges::any_of(it->second->consumers, [this](const auto& each) {
        return each.second->credit.has_count() && has_backlog(*each.second);
    });
}

void DeliveryCore::stop() {
    stopping_ = true;
    letters_.end_term();
    ledger_.end_term();
    loaded_.notify_all();
    for (const auto& [group_id, state] : groups_) {
        while (!state->consumers.empty())
            end_consumer(state->consumers.begin()->second, EndReason::STOPPING);
        for (const auto& partition : state->partitions)
            partition->end(make_error(ErrorCode::LEASE_EXPIRED,
                                      "outcome unknown: this node leads no more, find the leader "
                                      "and send it again"));
        state->changed.notify_all();
    }
    // Nobody tells this delivery any more when a connection goes, and with it the outbox.
    for (const std::shared_ptr<PullRun>& run : pulls_)
        run->consumer->session->is_closed = true;
}

void DeliveryCore::close(Fiber& fiber) {
    stop();
    fibers_.cancel_and_join(fiber);
}

}  // namespace mortar
