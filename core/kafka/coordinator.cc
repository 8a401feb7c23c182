#include "core/kafka/coordinator.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/kafka/group_rights.h"
#include "core/kafka/shown_name.h"
#include "core/meta/authorization.h"

namespace mortar::kafka {
namespace {

constexpr Duration LOG_CARE_INTERVAL = seconds(1);
constexpr Duration FULL_WARNING_INTERVAL = seconds(60);
constexpr std::size_t MEMBER_ID_PREFIX_BYTES_MAX = 255;
constexpr std::size_t COMMIT_BYTES_MAX = 8u << 20;
constexpr std::size_t LIVE_GROUP_MEMORY_BYTES = 512;

Code code_of(const Result<void>& result) {
    return result.ok() ? Code::NONE : coordinator_code(result.error());
}

// The member that assigns partitions would leave out a topic that it cannot see, and nobody would read that.
void expel_unauthorized(ClassicGroup& group, const JoinGroupRequest& request, MonoTime now) {
    if (group.membership().protocol_type != CONSUMER_PROTOCOL_TYPE) return;
    const TopicNames topics = subscription_of(request);
    group.expel_if(
        [&topics](const Member& member) {
            return member.permissions != nullptr && member.permissions->user == nullptr &&
                   !may_consume_all(*member.permissions, topics);
        },
        now);
}

}  // namespace

Coordinator::Coordinator(const CoordinatorLog::Parts& parts, Options options)
    : env_(parts.env),
      metadata_(parts.metadata),
      term_(parts.view.term()),
      options_(options),
      log_(parts, options_.compaction_bytes_min),
      topics_(metadata_, log_),
      holds_({metadata_, parts.view, log_, topics_, std::bind_front(&Coordinator::is_loaded, this),
              std::bind_front(&Coordinator::load, this)}),
      rng_(env_.rng.stream(fmt::format("kafka.members.{}", env_.clock.now().ns))) {}

void Coordinator::start(Group& fibers) {
    fibers.spawn("kafka.deadlines", [this](Fiber& fiber) { keep_deadlines(fiber); });
    fibers.spawn("kafka.offsets", [this](Fiber& fiber) { keep_log(fiber); });
}

void Coordinator::stop() {
    is_stopped_ = true;
    log_.stop();
    fail_waiting();
}

void Coordinator::fail_waiting() {
    for (auto group = groups_.begin(); group != groups_.end(); ++group) {
        group->second.group->fail_waiting(Code::NOT_COORDINATOR);
        // Its clients may have tried to use it.
        group->second.used_at =
            std::max(group->second.used_at, env_.clock.now() - stored_idle_time(group->first));
        schedule(group);
    }
}

Code Coordinator::open(Fiber& fiber, CoordinatorLog::Use use) {
    if (is_stopped_) return Code::NOT_COORDINATOR;
    const Result<void> opened = log_.open(fiber, use);
    if (is_stopped_) return Code::NOT_COORDINATOR;
    if (opened.ok()) adopt_stored_groups();
    // The client's connection is being closed, so the code only has to end the request.
    if (!check_authorization(metadata_, fiber).ok()) return Code::COORDINATOR_NOT_AVAILABLE;
    return code_of(opened.ok() ? term_.check_lease() : opened);
}

Result<void> Coordinator::load(Fiber& fiber) {
    MORTAR_TRY(log_.open(fiber, CoordinatorLog::Use::READ));
    if (!is_stopped_) adopt_stored_groups();
    return {};
}

// Groups that are running go on as they are when the log is read again.
void Coordinator::adopt_stored_groups() {
    if (adopted_load_ == log_.load_count()) return;
    for (const auto& [name, stored] : log_.table().groups()) {
        if (groups_.contains(name)) continue;
        std::unique_ptr<GroupProtocol> members = decode_group(stored);
        if (!members) env_.log.error("kafka_offsets_undecodable", {{"group", shown_name(name)}});
        const auto group = add_group(name, std::move(members));
        after_change(group);
        recharge(group, stored.usage.token_id);
        group->second.used_at = env_.clock.now() - stored_idle_time(name);
        schedule(group);
    }
    for (auto group = groups_.begin(); group != groups_.end(); ++group) {
        topics_.on_changed(group->first, *group->second.group);
        recharge(group);
    }
    adopted_load_ = log_.load_count();
}

const GroupProtocol* Coordinator::find(std::string_view name) const {
    const auto found = groups_.find(name);
    return found == groups_.end() ? nullptr : found->second.group.get();
}

const ClassicGroup* Coordinator::find_classic(std::string_view name) const {
    const auto found = groups_.find(name);
    return found == groups_.end() ? nullptr : found->second.group->classic();
}

const ModernGroup* Coordinator::find_modern(std::string_view name) const {
    const auto found = groups_.find(name);
    return found == groups_.end() ? nullptr : found->second.group->modern();
}

const Offsets* Coordinator::offsets_of(std::string_view name) const {
    const StoredGroup* stored = log_.table().find(name);
    return stored == nullptr ? nullptr : &stored->offsets;
}

Code Coordinator::wait_until_committed(Fiber& fiber) {
    return code_of(wait_stored(fiber, log_.barrier()));
}

// --- members

JoinGroupResponse Coordinator::join(Fiber& fiber, const JoinGroupRequest& request,
                                    ClassicGroup::Joiner joiner, std::uint64_t token_id) {
    const std::string member_id(request.member.member_id);
    const Duration session_timeout = milliseconds(request.session_timeout_ms);
    if (session_timeout < SESSION_TIMEOUT_MIN || session_timeout > SESSION_TIMEOUT_MAX)
        return {Code::INVALID_SESSION_TIMEOUT, member_id};
    auto group = groups_.find(request.group);
    const bool is_new = group == groups_.end();
    if (is_new && !member_id.empty()) return {Code::UNKNOWN_MEMBER_ID, member_id};
    if (is_new) group = add_group(request.group, {});
    if (group->second.group->modern() != nullptr) {
        if (!group->second.group->is_empty())
            return join_modern(fiber, group, request, std::move(joiner), token_id);
        replace_protocol(group, make_group(Membership()));
        after_change(group);
    }
    ClassicGroup& classic = *group->second.group->classic();
    const std::size_t growth = classic.growth_bytes(request, joiner);
    if (growth > 0 && !has_memory(is_new, {payer_of(group, token_id), growth})) {
        if (is_new) erase_group(group);
        return {NO_GROUP_MEMORY, member_id};
    }
    recharge(group, token_id);
    expel_unauthorized(classic, request, env_.clock.now());
    // If that emptied the group, it must not be stored with the newcomer, who has no assignment yet.
    if (classic.is_empty()) after_change(group);
    joiner.new_member_id = new_member_id(request.member.instance_id.value_or(joiner.client_id));
    const Ticket<JoinGroupResponse> ticket = classic.join(request, joiner, env_.clock.now());
    const std::optional<Stored> stored = after_change(group);
    if (is_new && classic.is_unused()) erase_group(group);
    // A static member that came back must stay the only one of its name after a failover.
    const Code saved = stored ? code_of(wait_stored(fiber, *stored)) : Code::NONE;
    if (saved != Code::NONE) return {saved, member_id};
    Result<JoinGroupResponse> result = ticket.wait(fiber);
    return result.ok() ? std::move(result).value()
                       : JoinGroupResponse{Code::NOT_COORDINATOR, member_id};
}

SyncGroupResponse Coordinator::sync(Fiber& fiber, const SyncGroupRequest& request) {
    auto group = groups_.find(request.claim.group);
    if (group == groups_.end()) return {Code::UNKNOWN_MEMBER_ID};
    if (ModernGroup* modern = group->second.group->modern())
        return sync_modern(fiber, *modern, request);
    ClassicGroup& classic = *group->second.group->classic();
    const std::size_t growth = classic.growth_bytes(request);
    if (growth > 0 && !has_memory(false, {payer_of(group, 0), growth})) return {NO_GROUP_MEMORY};
    const Ticket<SyncGroupResponse> ticket = classic.sync(request, env_.clock.now());
    if (const std::optional<Stored> stored = after_change(group)) {
        const Code saved = code_of(wait_stored(fiber, *stored));
        group = groups_.find(request.claim.group);
        if (find_classic(request.claim.group) != nullptr && !is_stopped_) {
            group->second.group->classic()->on_saved(request.claim.generation, saved,
                                                     env_.clock.now());
            after_change(group);
        }
    }
    Result<SyncGroupResponse> result = ticket.wait(fiber);
    return result.ok() ? std::move(result).value() : SyncGroupResponse{Code::NOT_COORDINATOR};
}

Code Coordinator::heartbeat(const MemberClaim& claim) {
    const auto group = groups_.find(claim.group);
    if (group == groups_.end()) return Code::UNKNOWN_MEMBER_ID;
    const Code code = group->second.group->heartbeat(claim, env_.clock.now());
    if (code == Code::REBALANCE_IN_PROGRESS && group->second.group->modern() != nullptr)
        schedule(group);
    return code;
}

void Coordinator::expel(std::string_view name, std::string_view member_id) {
    const auto group = groups_.find(name);
    if (group != groups_.end() &&
        group->second.group->leave({member_id, std::nullopt}, env_.clock.now()) == Code::NONE)
        after_change(group);
}

std::vector<Code> Coordinator::leave(const LeaveGroupRequest& request) {
    std::vector<Code> codes(request.members.size(), Code::UNKNOWN_MEMBER_ID);
    const auto group = groups_.find(request.group);
    if (group == groups_.end()) return codes;
    for (std::size_t i = 0; i < codes.size(); ++i)
        codes[i] = group->second.group->leave(request.members[i], env_.clock.now());
    after_change(group);
    return codes;
}

std::string Coordinator::new_member_id(std::string_view prefix) {
    // A prefix is left out rather than cut, which could split a character.
    const std::uint64_t high = rng_.next();
    return fmt::format("{}-{:016x}{:016x}",
                       prefix.size() > MEMBER_ID_PREFIX_BYTES_MAX ? "" : prefix, high, rng_.next());
}

// --- offsets

Code Coordinator::commit(Fiber& fiber, const MemberClaim& claim, Offsets offsets,
                         std::uint64_t token_id) {
    auto group = groups_.find(claim.group);
    if (group == groups_.end() && claim.generation >= 0) return Code::ILLEGAL_GENERATION;
    if (group != groups_.end()) {
        const Code allowed = group->second.group->check_commit(claim, offsets, env_.clock.now());
        if (allowed != Code::NONE) return allowed;
        group->second.used_at = env_.clock.now();
    }
    if (offsets.empty()) return Code::NONE;
    if (const Code code = prepare_offsets(claim.group, offsets, token_id); code != Code::NONE)
        return code;
    const ByteVector record = offsets_record(claim.group, offsets);
    GroupOffsets committed;
    committed.emplace(claim.group, std::move(offsets));
    return code_of(wait_stored(fiber, append_commit(record, committed, token_id)));
}

Code Coordinator::prepare_transactional_commit(const MemberClaim& claim, Offsets& offsets,
                                               std::uint64_t token_id) {
    const auto group = groups_.find(claim.group);
    if (group == groups_.end() && claim.generation >= 0) return Code::GROUP_ID_NOT_FOUND;
    // Before KIP-447 a producer knew nothing of the member.
    const bool names_member =
        claim.generation >= 0 || !claim.member.member_id.empty() || claim.member.instance_id;
    if (group != groups_.end() && names_member) {
        const Code code = group->second.group->check_commit(claim, offsets, env_.clock.now());
        if (code != Code::NONE && code != Code::REBALANCE_IN_PROGRESS) return code;
    }
    return prepare_offsets(claim.group, offsets, token_id);
}

Code Coordinator::prepare_offsets(std::string_view name, Offsets& offsets, std::uint64_t token_id) {
    holds_.mark_read_from_start(name, offsets);
    const Offsets* known = offsets_of(name);
    const auto needs_memory = [known](const auto& each) {
        if (known == nullptr) return true;
        const auto found = known->find(each.first);
        return found == known->end() || found->second.metadata.size() < each.second.metadata.size();
    };
    const auto group = groups_.find(name);
    const std::size_t bytes = offsets_record(name, offsets).size();
    if (bytes > COMMIT_BYTES_MAX ||
        (std::ranges::any_of(offsets, needs_memory) &&
         !has_memory(group == groups_.end(), {payer_of(group, token_id), bytes})))
        return Code::INVALID_COMMIT_OFFSET_SIZE;
    return Code::NONE;
}

Stored Coordinator::append_commit(ByteSpan record, const GroupOffsets& offsets,
                                  std::uint64_t token_id) {
    std::map<std::string_view, GroupHolds::Released> before;
    for (const auto& [name, committed] : offsets)
        before[name] = holds_.released_by(name, committed);
    Stored stored = log_.append(record);
    for (const auto& [name, committed] : offsets) {
        if (stored.outcome() || committed.empty()) continue;
        holds_.hold_until(stored, name, std::move(before[name]));
        topics_.on_committed(name, committed);
        auto group = groups_.find(name);
        if (group == groups_.end()) {
            group = add_group(name, {});
            after_change(group);
        }
        group->second.used_at = env_.clock.now();
        recharge(group, token_id);
        store_usage(group, {});
    }
    return stored;
}

Code Coordinator::delete_offsets(Fiber& fiber, std::string_view name,
                                 std::span<const PartitionKey> keys) {
    if (keys.empty() || offsets_of(name) == nullptr) return wait_until_committed(fiber);
    if (const auto group = groups_.find(name); group != groups_.end())
        topics_.on_changed(group->first, *group->second.group);
    return code_of(wait_stored(fiber, append_deletion(name, offsets_deleted_record(name, keys))));
}

Code Coordinator::delete_group(Fiber& fiber, std::string_view name) {
    const auto group = groups_.find(name);
    if (group == groups_.end()) return Code::GROUP_ID_NOT_FOUND;
    if (!group->second.group->is_empty()) return Code::NON_EMPTY_GROUP;
    const Stored stored = append_deletion(name, group_deleted_record(name));
    if (!stored.outcome()) erase_group(group);
    return code_of(wait_stored(fiber, stored));
}

Stored Coordinator::append_deletion(std::string_view name, ByteSpan record) {
    GroupHolds::Released held = holds_.released_by(name);
    Stored deletion = log_.append(record);
    holds_.hold_until(deletion, name, std::move(held));
    if (const auto group = groups_.find(name); group != groups_.end()) recharge(group);
    return deletion;
}

// --- bookkeeping

std::unique_ptr<GroupProtocol> Coordinator::make_group(Membership members) const {
    return std::make_unique<ClassicGroup>(std::move(members), options_.member_count_max,
                                          options_.initial_rebalance_delay, env_.clock.now());
}

Coordinator::Groups::iterator Coordinator::add_group(std::string_view name,
                                                     std::unique_ptr<GroupProtocol> members) {
    return groups_.emplace(name, Entry{members ? std::move(members) : make_group(Membership())})
        .first;
}

void Coordinator::erase_group(Groups::iterator group) {
    MORTAR_ASSERT(group->second.group->is_empty());
    agenda_.erase({group->second.due, group->first});
    memory_.replace(group->second.charge, {});
    topics_.on_erased(group->first);
    groups_.erase(group);
}

std::optional<Stored> Coordinator::after_change(Groups::iterator group) {
    auto& [name, entry] = *group;
    entry.group->assert_invariants();
    try_to_make_classic(group);
    entry.used_at = env_.clock.now();
    entry.size_bytes = LIVE_GROUP_MEMORY_BYTES + 2 * name.size() + entry.group->size_bytes();
    topics_.on_changed(name, *entry.group);
    schedule(group);
    std::optional<Stored> stored;
    if (entry.group->take_unsaved())
        entry.saved = stored = log_.append(entry.group->record(name, log_.table().find(name)));
    recharge(group);
    store_usage(group, {});
    return stored;
}

void Coordinator::schedule(Groups::iterator group) {
    auto& [name, entry] = *group;
    agenda_.erase({entry.due, name});
    const MonoTime now = env_.clock.now();
    entry.due = entry.group->is_unused()
                    ? std::clamp(offsets_expiry(entry), now + LOG_CARE_INTERVAL,
                                 now + idle_check_interval())
                    : entry.group->next_deadline();
    const auto scheduled = agenda_.emplace(entry.due, name).first;
    if (scheduled == agenda_.begin()) agenda_changed_.notify_all();
}

std::uint64_t Coordinator::payer_of(Groups::const_iterator group, std::uint64_t token_id) const {
    const bool has_payer = group != groups_.end() && group->second.charge.token_id != 0;
    return has_payer ? group->second.charge.token_id : token_id;
}

void Coordinator::recharge(Groups::iterator group, std::uint64_t token_id) {
    const StoredGroup* stored = log_.table().find(group->first);
    const std::size_t bytes =
        group->second.size_bytes + (stored == nullptr ? 0 : stored->size_bytes);
    memory_.replace(group->second.charge, {payer_of(group, token_id), bytes});
}

bool Coordinator::has_memory(bool is_new_group, GroupMemory::Charge added) {
    if (memory_.fits(added, is_new_group)) return true;
    if (env_.clock.now() >= quiet_until_) {
        log_.forget_deleted_topics();
        for (auto group = groups_.begin(); group != groups_.end(); ++group)
            recharge(group);
        if (memory_.fits(added, is_new_group)) return true;
        quiet_until_ = deadline_after(env_.clock, FULL_WARNING_INTERVAL);
        env_.log.warn(
            "kafka_groups_full",
            {{"groups", std::to_string(groups_.size())},
             {"limit", memory_.fits({0, added.bytes}, is_new_group) ? "one token" : "all groups"},
             {"advice",
              "delete unused groups, set kafka_offsets_retention_minutes, or raise "
              "memory_max_bytes"}});
    }
    return false;
}

bool Coordinator::has_live_offsets(std::string_view name) const {
    const Offsets* offsets = offsets_of(name);
    return offsets != nullptr && std::ranges::any_of(*offsets, [this](const auto& each) {
               return topic_of(each, metadata_.catalog()) != nullptr;
           });
}

MonoTime Coordinator::offsets_expiry(const Entry& entry) const {
    return options_.offsets_retention > Duration() ? entry.used_at + options_.offsets_retention
                                                   : NEVER;
}

// A change of leader loses at most this much of a group's idle time.
Duration Coordinator::idle_check_interval() const {
    if (options_.offsets_retention == Duration()) return UNUSED_GROUP_CHECK_INTERVAL;
    return std::clamp(milliseconds(options_.offsets_retention.to_ms() / 16), LOG_CARE_INTERVAL,
                      UNUSED_GROUP_CHECK_INTERVAL);
}

// It leaves clients one interval to reach a new leader.
Duration Coordinator::stored_idle_time(std::string_view name) const {
    const StoredGroup* stored = log_.table().find(name);
    const std::int64_t ms_max = (options_.offsets_retention - idle_check_interval()).to_ms();
    if (stored == nullptr || ms_max <= 0) return {};
    return milliseconds(
        std::clamp<std::int64_t>(static_cast<std::int64_t>(stored->usage.idle_ms), 0, ms_max));
}

void Coordinator::store_usage(Groups::iterator group, Duration idle_time) {
    const StoredGroup* stored = log_.table().find(group->first);
    const GroupUsage usage{static_cast<std::uint64_t>(idle_time.to_ms()),
                           group->second.charge.token_id};
    if (stored != nullptr && stored->usage != usage && is_loaded() &&
        metadata_.catalog().features().group_ages)
        log_.append(usage_record(group->first, usage));
}

void Coordinator::keep_deadlines(Fiber& fiber) {
    while (!is_stopped_) {
        const MonoTime next = agenda_.empty() ? NEVER : agenda_.begin()->first;
        if (next > env_.clock.now()) {
            if (agenda_changed_.wait(fiber, next).is(ErrorCode::CANCELLED)) return;
            continue;
        }
        on_due(groups_.find(agenda_.begin()->second));
        env_.scheduler.yield_if_due(fiber);
    }
}

void Coordinator::on_due(Groups::iterator group) {
    if (!group->second.group->is_unused()) {
        group->second.group->on_deadline(env_.clock.now());
        after_change(group);
    } else if (!delete_if_abandoned(group)) {
        if (options_.offsets_retention > Duration() && term_.check_lease().ok())
            store_usage(group, env_.clock.now() - group->second.used_at);
        schedule(group);
    }
}

bool Coordinator::delete_if_abandoned(Groups::iterator group) {
    const auto& [name, entry] = *group;
    if (!log_.is_open() || !term_.check_lease().ok()) return false;
    if (!log_.transactions().unstable_offsets(name).empty()) return false;
    const bool has_offsets = has_live_offsets(name);
    if (has_offsets && env_.clock.now() < offsets_expiry(entry)) return false;
    if (offsets_of(name) != nullptr && append_deletion(name, group_deleted_record(name)).outcome())
        return false;
    if (has_offsets) env_.log.info("kafka_group_expired", {{"group", shown_name(name)}});
    erase_group(group);
    return true;
}

void Coordinator::keep_log(Fiber& fiber) {
    std::string logged;
    do {
        if (is_stopped_) return;
        // The other members may be joining under another leader.
        if (!term_.check_lease().ok()) fail_waiting();
        log_.repair(fiber);
        Result<void> done = load(fiber);
        if (done.ok() && !is_stopped_ && log_.needs_compaction()) done = log_.compact(fiber);
        const std::string reason = done.ok() || is_stopped_ ? "" : done.error().to_string();
        if (std::exchange(logged, reason) != reason && !reason.empty())
            env_.log.warn("kafka_offsets_delayed", {{"reason", reason}});
    } while (env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, LOG_CARE_INTERVAL)).ok());
}

}  // namespace mortar::kafka
