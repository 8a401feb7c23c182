#include "core/kafka/transactions/transaction_store.h"

#include "core/base/shown_name.h"

namespace mortar::kafka {
namespace {

// A busy producer's next transaction makes the record unnecessary.
constexpr Duration COMPLETION_SAVE_DELAY = milliseconds(500);
constexpr Duration FULL_EVICTION_PAUSE = seconds(10);
constexpr Duration EVICTION_WARNING_INTERVAL = seconds(60);
constexpr std::size_t ADOPTED_ID_COUNT_MAX = 1024;  // without a pause
// An eviction looks at every id, so it takes this part of them.
constexpr std::size_t EVICTED_ID_DIVISOR = 32;
constexpr std::size_t EVICTED_ID_COUNT_MAX = 8192;
// A family is large if it has this part of all ids.
constexpr std::size_t LARGE_FAMILY_DIVISOR = 64;

// The visits to an id begin at short intervals, which double. So even a short term adds to a stored age, and a long one writes
// few records.
Duration visit_interval(const Transaction& transaction, Duration measured, Duration expiration) {
    if (transaction.is_ending()) return std::clamp(measured, milliseconds(25), seconds(1));
    const Duration limit =
        transaction.is_idle() ? expiration : milliseconds(transaction.timeout_ms);
    const Duration longest = std::max(limit / 8, milliseconds(250));
    const Duration shortest = transaction.is_idle() ? seconds(600) : milliseconds(250);
    return std::min(std::max(measured, shortest), longest);
}

}  // namespace

Code TransactionStore::open(Fiber& fiber, CoordinatorLog::Use use) {
    while (true) {
        const Code code = groups_.open(fiber, use);
        if (code != Code::NONE || is_open() || adopt_table()) return code;
        env_.scheduler.yield_if_due(fiber);
    }
}

bool TransactionStore::adopt_table() {
    if (next_adopted_.first != log_.load_count()) {
        next_adopted_ = {log_.load_count(), {}};
        for (auto each = entries_.begin(); each != entries_.end();) {
            const auto current = each++;
            if (table().find(current->first) == nullptr) forget(current);
        }
        // This comes before any request, because the producer's next batch or marker would join them.
        for (const auto& [key, open] : log_.unmarked_commits())
            partitions_.commit_orphan(key, open);
    }
    const Stored committed = Stored::decided({});
    std::size_t count = 0;
    for (auto each = table().all().lower_bound(next_adopted_.second); each != table().all().end();
         ++each) {
        const auto& [id, transaction] = *each;
        if (count++ == ADOPTED_ID_COUNT_MAX) {
            next_adopted_.second = id;
            return false;
        }
        on_new_state(id, committed);
        MORTAR_SOMETIMES(transaction.is_ending(), "transaction: a leader inherits a decision");
        if (transaction.is_ending()) set_due(entries_.find(id), env_.clock.now());
    }
    load_count_ = log_.load_count();
    agenda_changed_.notify_all();
    return true;
}

// --- changes

Stored TransactionStore::replace(std::string_view id, Transaction next) {
    // A decision is final: only its markers can end it.
    if (const Transaction* current = table().find(id)) MORTAR_ASSERT(!current->is_ending());
    next.age_ms = next.is_ending() ? static_cast<std::uint64_t>(age_of(id).to_ms()) : 0;
    Stored stored = next.state == Transaction::State::COMMITTING
                        ? groups_.offsets().append_commit(table().commit_record(id, next),
                                                          next.participants.groups, next.token_id)
                        : log_.append(table().state_record(id, next));
    if (!stored.outcome()) on_new_state(id, stored);
    return stored;
}

Stored TransactionStore::add(std::string_view id, Participants added) {
    if (at(id).state == Transaction::State::ONGOING) {
        const auto age_ms = static_cast<std::uint64_t>(age_of(id).to_ms());
        Stored stored = append(id, addition_record(id, age_ms, added));
        if (!stored.outcome() && !added.partitions.empty()) entry(id).joined = stored;
        return stored;
    }
    Transaction next = at(id);
    next.begin(static_cast<std::int64_t>(env_.clock.recent_wall_unix_ms()), std::move(added));
    return replace(id, std::move(next));
}

void TransactionStore::save_age(std::string_view id) {
    if (!at(id).is_idle()) {
        add(id, {});
        return;
    }
    Transaction older = at(id);
    older.age_ms = static_cast<std::uint64_t>(age_of(id).to_ms());
    if (!append(id, table().state_record(id, older)).outcome())
        entry(id).is_completion_unsaved = false;
}

void TransactionStore::advance(std::string_view id) {
    Entry& ending = entry(id);
    if (!at(id).is_ending() || !ending.stated.outcome()) return;
    partitions_.write_markers(at(id), ending.unmarked);
    if (!ending.unmarked.empty()) return;
    log_.complete_transaction(id);
    MORTAR_ASSERT(at(id).is_idle());
    ending.since = ending.measured_since = env_.clock.now();
    ending.is_completion_unsaved = true;
    recharge(id);
    schedule(id);
}

bool TransactionStore::mark_if_committed(PartitionKey key, Producer producer) {
    for (const UnmarkedCommit& commit : log_.unmarked_commits()) {
        if (commit.key == key && producer_of(commit.open) == producer)
            return partitions_.commit_orphan(key, commit.open);
    }
    return false;
}

bool TransactionStore::try_to_erase(std::string_view id) {
    MORTAR_ASSERT(at(id).is_idle());
    const auto erased = entries_.find(id);
    if (log_.append(transaction_deleted_record(id)).outcome()) return false;
    forget(erased);
    return true;
}

Stored TransactionStore::append(std::string_view id, ByteSpan record) {
    Stored stored = log_.append(record);
    recharge(id);
    return stored;
}

void TransactionStore::on_new_state(std::string_view id, const Stored& stored) {
    const Transaction& transaction = at(id);
    Entry& changed = entries_[std::string(id)];
    if (!changed.family || changed.family->token_id != transaction.token_id) {
        if (changed.family) families_.remove(*changed.family);
        families_.add(changed.family.emplace(IdFamilies::family_of(id, transaction.token_id)));
    }
    changed.joined = changed.stated = stored;
    changed.measured_since = env_.clock.now();
    const auto age_ms = std::min<std::uint64_t>(transaction.age_ms, UINT32_MAX);
    changed.since = changed.measured_since - milliseconds(static_cast<std::int64_t>(age_ms));
    changed.is_completion_unsaved = changed.has_refused_batch = false;
    changed.unmarked.clear();
    if (transaction.is_ending()) {
        for (const auto& [key, last] : transaction.participants.partitions)
            changed.unmarked.emplace_hint(changed.unmarked.end(), key, std::nullopt);
    }
    recharge(id);
    schedule(id);
}

void TransactionStore::forget(Entries::iterator place) {
    agenda_.erase({place->second.due, place->first});
    memory_.replace(place->second.charge, {});
    if (const auto& family = place->second.family) families_.remove(*family);
    entries_.erase(place);
}

// --- time

Duration TransactionStore::age_of(std::string_view id) const {
    return env_.clock.now() - entries_.find(id)->second.since;
}

MonoTime TransactionStore::deadline_of(std::string_view id) const {
    const Transaction& transaction = at(id);
    const MonoTime since = entries_.find(id)->second.since;
    if (transaction.state == Transaction::State::ONGOING)
        return transaction.is_in_doubt ? since : since + milliseconds(transaction.timeout_ms);
    const bool expires = transaction.is_idle() && options_.id_expiration > Duration();
    return expires ? since + options_.id_expiration : NEVER;
}

void TransactionStore::schedule(std::string_view id) {
    constexpr Duration RETRY_INTERVAL = milliseconds(25);
    const auto found = entries_.find(id);
    const MonoTime now = env_.clock.now();
    if (found->second.is_completion_unsaved) return set_due(found, now + COMPLETION_SAVE_DELAY);
    const MonoTime deadline = std::max(deadline_of(id), now + RETRY_INTERVAL);
    if (deadline == NEVER && at(id).is_idle()) return set_due(found, NEVER);
    const Duration interval =
        visit_interval(at(id), now - found->second.measured_since, options_.id_expiration);
    set_due(found, std::min(deadline, now + interval));
}

void TransactionStore::set_due(Entries::iterator place, MonoTime due) {
    agenda_.erase({std::exchange(place->second.due, due), place->first});
    agenda_.emplace(due, place->first);
    MORTAR_ASSERT(agenda_.size() <= entries_.size());
    if (due < awaited_) agenda_changed_.notify_all();
}

std::optional<std::string> TransactionStore::find_due() const {
    if (agenda_.empty() || agenda_.begin()->first > env_.clock.now()) return std::nullopt;
    return std::string(agenda_.begin()->second);
}

Result<void> TransactionStore::wait_until_due(Fiber& fiber, MonoTime deadline) {
    awaited_ = agenda_.empty() ? deadline : std::min(deadline, agenda_.begin()->first);
    return agenda_changed_.wait(fiber, awaited_);
}

// --- memory

void TransactionStore::recharge(std::string_view id) {
    const Transaction& transaction = at(id);
    memory_.replace(entry(id).charge, {transaction.token_id, size_of(id, transaction)});
}

bool TransactionStore::has_room(std::string_view id, const Participants& added) const {
    const Transaction& transaction = at(id);
    const std::size_t bytes = size_of(added);
    return size_of(transaction.participants) + bytes <= TRANSACTION_BYTES_MAX &&
           memory_.fits({transaction.token_id, bytes}, false);
}

// Flink, for one, can take a new id for each checkpoint.
bool TransactionStore::try_to_make_room(std::string_view new_id, std::uint64_t token_id) {
    const GroupMemory::Charge added{token_id, size_of(new_id, {})};
    if (memory_.fits(added, true)) return true;
    const bool is_token_full = memory_.fits({0, added.bytes}, true);
    if (env_.clock.now() >= next_eviction_at_)
        evict(is_token_full ? std::optional(token_id) : std::nullopt);
    if (memory_.fits(added, true)) return true;
    // Other families may use a part of the memory that is kept for the transactions of existing ids.
    const std::size_t kept_bytes = options_.bytes_max / 4;
    return !is_large(IdFamilies::family_of(new_id, token_id)) &&
           memory_.fits({token_id, added.bytes + kept_bytes / 2}, false) &&
           memory_.fits({0, added.bytes + kept_bytes}, false);
}

bool TransactionStore::is_large(const IdFamilies::Family& family) const {
    return families_.count_of(family) > 1 + entries_.size() / LARGE_FAMILY_DIVISOR;
}

void TransactionStore::evict(std::optional<std::uint64_t> token_id) {
    const MonoTime now = env_.clock.now();
    std::optional<IdFamilies::Family> family = families_.largest(token_id);
    if (family && !is_large(*family)) family.reset();
    const MonoTime latest = now - (family ? EVICTED_FAMILY_AGE_MIN : EVICTED_ID_AGE_MIN);
    std::vector<std::pair<MonoTime, std::string_view>> oldest;
    auto transaction = table().all().begin();
    MORTAR_ASSERT(table().all().size() == entries_.size());
    for (const auto& [id, each] : entries_) {
        const bool is_idle = (transaction++)->second.is_idle();
        const bool may_go =
            family ? each.family == family : !token_id || each.charge.token_id == *token_id;
        if (is_idle && may_go && each.since <= latest) oldest.emplace_back(each.since, id);
    }
    const std::size_t count_before = entries_.size();
    const std::size_t wanted_count =
        std::min(count_before / EVICTED_ID_DIVISOR + 1, EVICTED_ID_COUNT_MAX);
    if (oldest.size() < wanted_count) next_eviction_at_ = now + FULL_EVICTION_PAUSE;
    const auto kept =
        oldest.begin() + std::min(std::ssize(oldest), static_cast<std::ptrdiff_t>(wanted_count));
    std::ranges::partial_sort(oldest, kept);
    oldest.erase(kept, oldest.end());
    const std::string pattern = family && !oldest.empty() ? id_pattern(oldest[0].second) : "";
    for (const auto& [since, id] : oldest)
        try_to_erase(id);
    MORTAR_SOMETIMES(entries_.size() < count_before, "transaction: ids are evicted");
    if (now < quiet_until_) return;
    quiet_until_ = now + EVICTION_WARNING_INTERVAL;
    env_.log.warn("kafka_transactions_full",
                  {{"ids", std::to_string(entries_.size())},
                   {"evicted", std::to_string(count_before - entries_.size())},
                   {"pattern", shown_name(pattern)},
                   {"limit", token_id ? "one token" : "all ids"},
                   {"advice",
                    "reuse transactional ids, lower kafka_transactional_id_expiration_ms, or raise "
                    "memory_max_bytes"}});
}

}  // namespace mortar::kafka
