#include "core/kafka/groups/classic_group.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/kafka/protocol/consumer_payload.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t PROMISED_ID_MEMORY_BYTES = 128;

Ticket<JoinGroupResponse> refuse_join(Code code, std::string_view member_id) {
    return Ticket<JoinGroupResponse>::decided({code, std::string(member_id)});
}

std::vector<Member::Protocol> protocols_of(const JoinGroupRequest& request) {
    std::vector<Member::Protocol> protocols;
    protocols.reserve(request.protocols.size());
    for (const NamedBytes& each : request.protocols)
        protocols.push_back({std::string(each.name), {each.bytes.begin(), each.bytes.end()}});
    return protocols;
}

template <class T>
void respond(std::optional<Ticket<T>>& waiting, const T& result) {
    if (waiting) std::exchange(waiting, std::nullopt)->decide(result);
}

void fail_requests(Member& member, const std::string& member_id, Code code) {
    respond(member.joining, {code, code == Code::UNKNOWN_MEMBER_ID ? "" : member_id});
    respond(member.syncing, {code});
}

bool may_follow(ClassicGroup::State from, ClassicGroup::State to) {
    using enum ClassicGroup::State;
    switch (to) {
        case PREPARING:
            return from != PREPARING;
        case EMPTY:
        case COMPLETING:
            return from == PREPARING;
        case STABLE:
            return from == COMPLETING;
    }
    MORTAR_UNREACHABLE();
}

MonoTime expiry_of(const Member& member) {
    return member.joining || member.syncing ? NEVER : member.heard_at + member.session_timeout;
}

}  // namespace

void update_member(Member& member, const JoinGroupRequest& request,
                   const GroupProtocol::Joiner& joiner, MonoTime now) {
    member.client_id = joiner.client_id;
    member.host = joiner.host;
    member.identify(joiner.permissions);
    member.session_timeout = milliseconds(request.session_timeout_ms);
    member.rebalance_timeout = milliseconds(std::max(request.rebalance_timeout_ms, 0));
    member.protocols = protocols_of(request);
    member.heard_at = now;
}

ClassicGroup::ClassicGroup(Membership stored, std::size_t member_count_max, Duration initial_delay,
                           MonoTime now)
    : membership_(std::move(stored)),
      state_(membership_.members.empty() ? State::EMPTY : State::STABLE),
      member_count_max_(member_count_max),
      initial_delay_(initial_delay) {
    for (auto& [member_id, member] : membership_.members)
        member.heard_at = now;
    if (state_ == State::STABLE && membership_.leader_id.empty()) {
        membership_.protocol = choose_protocol();
        enter(State::PREPARING, now);
    }
}

void ClassicGroup::enter(State next, MonoTime now) {
    MORTAR_ASSERT(may_follow(state_, next));
    if (next == State::COMPLETING)
        MORTAR_ASSERT(membership_.members.contains(membership_.leader_id));
    if (next == State::STABLE) MORTAR_ASSERT(has_assignment_);
    state_ = next;
    phase_deadline_ = is_rebalancing() ? rebalance_deadline(now) : NEVER;
}

void ClassicGroup::assert_invariants() const {
    // Without members, it may still wait for one that was given its id.
    if (state_ != State::PREPARING)
        MORTAR_ASSERT((state_ == State::EMPTY) == membership_.members.empty());
    MORTAR_ASSERT(is_rebalancing() == (phase_deadline_ != NEVER));
    if (delayed_until_) MORTAR_ASSERT(state_ == State::PREPARING);
    for (const auto& [member_id, member] : membership_.members) {
        if (member.joining) MORTAR_ASSERT(state_ == State::PREPARING);
        if (member.syncing) MORTAR_ASSERT(state_ == State::COMPLETING);
    }
}

// --- joining

Ticket<JoinGroupResponse> ClassicGroup::join(const JoinGroupRequest& request, const Joiner& joiner,
                                             MonoTime now) {
    const MemberName& name = request.member;
    const auto instance = name.member_id.empty() && name.instance_id
                              ? find_instance(*name.instance_id)
                              : membership_.members.cend();
    const bool replaces = instance != membership_.members.end();
    const Code refusal = check_joiner(request, replaces ? instance->first : name.member_id);
    if (refusal != Code::NONE) return refuse_join(refusal, name.member_id);
    if (replaces) return replace_instance(std::string(instance->first), request, joiner, now);
    if (name.member_id.empty() || promised_ids_.contains(name.member_id))
        return join_new(request, joiner, now);
    return join_again(request, joiner, now);
}

// replaced_id: of the member whose state the request replaces, if there is one.
Code ClassicGroup::check_joiner(const JoinGroupRequest& request,
                                std::string_view replaced_id) const {
    const Members& members = membership_.members;
    const auto is_shared = [&](const NamedBytes& protocol) {
        return std::ranges::all_of(members, [&](const auto& each) {
            return each.second.find_protocol(protocol.name) != nullptr;
        });
    };
    if (request.protocol_type.empty() || request.protocols.size() > MEMBER_PROTOCOL_COUNT_MAX ||
        (!members.empty() && request.protocol_type != membership_.protocol_type) ||
        std::ranges::none_of(request.protocols, is_shared))
        return Code::INCONSISTENT_GROUP_PROTOCOL;
    const auto replaced = members.find(replaced_id);
    const bool is_known = replaced != members.end() || promised_ids_.contains(replaced_id);
    std::size_t bytes =
        size_bytes() - (replaced == members.end() ? 0 : replaced->second.size_bytes());
    for (const NamedBytes& protocol : request.protocols)
        bytes += protocol.name.size() + protocol.bytes.size();
    const bool is_full = !is_known && members.size() + promised_ids_.size() >= member_count_max_;
    return is_full || bytes > GROUP_BYTES_MAX ? Code::GROUP_MAX_SIZE_REACHED : Code::NONE;
}

Ticket<JoinGroupResponse> ClassicGroup::join_new(const JoinGroupRequest& request,
                                                 const Joiner& joiner, MonoTime now) {
    const MemberName& name = request.member;
    if (name.member_id.empty() && !name.instance_id && joiner.takes_id_first) {
        promised_ids_[joiner.new_member_id] = now + milliseconds(request.session_timeout_ms);
        return refuse_join(Code::MEMBER_ID_REQUIRED, joiner.new_member_id);
    }
    if (name.instance_id && !name.member_id.empty())
        return refuse_join(Code::UNKNOWN_MEMBER_ID, name.member_id);
    const std::string member_id(name.member_id.empty() ? joiner.new_member_id : name.member_id);
    promised_ids_.erase(member_id);
    if (membership_.members.empty()) {
        membership_.protocol_type = request.protocol_type;
        membership_.leader_id = member_id;
    }
    if (state_ == State::EMPTY || delayed_until_) delayed_until_ = now + initial_delay_;
    Member& member = membership_.members[member_id];
    member.instance_id = name.instance_id;
    update_member(member, request, joiner, now);
    return await_rebalance(member, now);
}

Ticket<JoinGroupResponse> ClassicGroup::join_again(const JoinGroupRequest& request,
                                                   const Joiner& joiner, MonoTime now) {
    const Code known = check_member(request.member);
    if (known != Code::NONE) return refuse_join(known, request.member.member_id);
    auto& [member_id, member] = *membership_.members.find(request.member.member_id);
    const bool is_unchanged = member.protocols == protocols_of(request);
    update_member(member, request, joiner, now);
    // It may have missed the response. A leader that joins a stable group wants to assign again.
    const bool repeats = state_ == State::COMPLETING ||
                         (state_ == State::STABLE && member_id != membership_.leader_id);
    if (is_unchanged && repeats) return Ticket<JoinGroupResponse>::decided(join_result(member_id));
    return await_rebalance(member, now);
}

// A static member has restarted. It gets a new id, which fences its previous process, and keeps its assignment.
Ticket<JoinGroupResponse> ClassicGroup::replace_instance(const std::string& old_id,
                                                         const JoinGroupRequest& request,
                                                         const Joiner& joiner, MonoTime now) {
    Members::node_type node = membership_.members.extract(old_id);
    fail_requests(node.mapped(), old_id, Code::FENCED_INSTANCE_ID);
    node.key() = joiner.new_member_id;
    Member& member = membership_.members.insert(std::move(node)).position->second;
    update_member(member, request, joiner, now);
    const std::string old_leader_id = membership_.leader_id;
    if (old_leader_id == old_id) membership_.leader_id = joiner.new_member_id;
    if (state_ != State::STABLE || choose_protocol() != membership_.protocol)
        return await_rebalance(member, now);
    is_unsaved_ = true;
    // A leader must not compute an assignment that nobody would get, but it should know that it leads, and watch for new partitions.
    JoinGroupResponse result = join_result(joiner.new_member_id);
    if (joiner.can_skip_assignment) {
        result.skips_assignment = old_leader_id == old_id;
    } else {
        result.leader_id = old_leader_id;
        result.members.clear();
    }
    return Ticket<JoinGroupResponse>::decided(result);
}

Ticket<JoinGroupResponse> ClassicGroup::await_rebalance(Member& member, MonoTime now) {
    respond(member.joining, {Code::REBALANCE_IN_PROGRESS});
    Ticket<JoinGroupResponse> ticket = member.joining.emplace();
    start_rebalance(now);
    return ticket;
}

JoinGroupResponse ClassicGroup::join_result(const std::string& member_id) const {
    JoinGroupResponse result{Code::NONE, member_id, membership_.generation, membership_.protocol,
                             membership_.leader_id};
    result.protocol_type = membership_.protocol_type;
    if (member_id != membership_.leader_id) return result;
    for (const auto& [id, member] : membership_.members) {
        const ByteSpan metadata = member.metadata_for(membership_.protocol);
        result.members.push_back({id, member.instance_id, {metadata.begin(), metadata.end()}});
    }
    return result;
}

SyncGroupResponse ClassicGroup::sync_result(const Member& member) const {
    return {Code::NONE, member.assignment, membership_.protocol_type, membership_.protocol};
}

// Each member votes for the first of its protocols that all support.
std::string ClassicGroup::choose_protocol() const {
    const Members& members = membership_.members;
    std::map<std::string_view, std::size_t> votes;
    for (const Member::Protocol& protocol : members.begin()->second.protocols) {
        if (std::ranges::all_of(members, [&protocol](const auto& each) {
                return each.second.find_protocol(protocol.name) != nullptr;
            }))
            votes[protocol.name] = 0;
    }
    for (const auto& [member_id, member] : members) {
        const auto first = std::ranges::find_if(
            member.protocols, [&votes](const auto& each) { return votes.contains(each.name); });
        if (first != member.protocols.end()) ++votes[first->name];
    }
    const auto most =
        std::ranges::max_element(votes, {}, [](const auto& each) { return each.second; });
    return most == votes.end() ? "" : std::string(most->first);
}

// --- rebalancing

MonoTime ClassicGroup::rebalance_deadline(MonoTime now) const {
    Duration longest;
    for (const auto& [member_id, member] : membership_.members)
        longest = std::max(longest, member.rebalance_timeout);
    return now + std::max(longest, seconds(1));
}

void ClassicGroup::start_rebalance(MonoTime now) {
    if (state_ != State::PREPARING) {
        enter(State::PREPARING, now);
        for (auto& [member_id, member] : membership_.members) {
            if (member.syncing) member.heard_at = now;
            respond(member.syncing, {Code::REBALANCE_IN_PROGRESS});
        }
    }
    try_to_complete_join(now);
}

void ClassicGroup::try_to_complete_join(MonoTime now) {
    if (state_ != State::PREPARING) return;
    if (membership_.members.empty() ||
        std::min(delayed_until_.value_or(NEVER), phase_deadline_) <= now)
        delayed_until_.reset();
    if (delayed_until_) return;
    const auto has_joined = [](const auto& each) { return each.second.joining.has_value(); };
    const bool have_all =
        promised_ids_.empty() && std::ranges::all_of(membership_.members, has_joined);
    if (!have_all && now < phase_deadline_) return;
    // A static member keeps its partitions until its session ends.
    remove_members([](const Member& member) { return !member.joining && !member.instance_id; });
    const auto leader = membership_.members.find(membership_.leader_id);
    if (!membership_.members.empty() &&
        (leader == membership_.members.end() || !has_joined(*leader))) {
        const auto joined = std::ranges::find_if(membership_.members, has_joined);
        if (joined == membership_.members.end()) {
            phase_deadline_ = rebalance_deadline(now);
            return;
        }
        membership_.leader_id = joined->first;
    }
    start_generation(now);
}

void ClassicGroup::start_generation(MonoTime now) {
    membership_.generation = membership_.generation == INT32_MAX ? 1 : membership_.generation + 1;
    has_assignment_ = false;
    if (membership_.members.empty()) {
        enter(State::EMPTY, now);
        membership_.protocol.clear();
        membership_.leader_id.clear();
        is_unsaved_ = true;
        return;
    }
    enter(State::COMPLETING, now);
    membership_.protocol = choose_protocol();
    for (auto& [member_id, member] : membership_.members) {
        if (!member.joining) continue;
        member.heard_at = now;
        respond(member.joining, join_result(member_id));
    }
}

Ticket<SyncGroupResponse> ClassicGroup::sync(const SyncGroupRequest& request, MonoTime now) {
    const bool agrees =
        request.protocol_type.value_or(membership_.protocol_type) == membership_.protocol_type &&
        request.protocol.value_or(membership_.protocol) == membership_.protocol;
    if (!agrees && check_claim(request.claim) == Code::NONE)
        return Ticket<SyncGroupResponse>::decided({Code::INCONSISTENT_GROUP_PROTOCOL});
    const Code refusal = heartbeat(request.claim, now);
    if (refusal != Code::NONE) return Ticket<SyncGroupResponse>::decided({refusal});
    auto& [member_id, member] = *membership_.members.find(request.claim.member.member_id);
    if (state_ == State::STABLE) return Ticket<SyncGroupResponse>::decided(sync_result(member));
    if (member_id == membership_.leader_id && !has_assignment_) {
        for (auto& [id, each] : membership_.members)
            each.assignment = ByteVector();  // clear would keep the memory
        std::size_t bytes = size_bytes();
        for (const NamedBytes& assignment : request.assignments)
            bytes += assignment.bytes.size();
        if (bytes > GROUP_BYTES_MAX)
            return Ticket<SyncGroupResponse>::decided({Code::GROUP_MAX_SIZE_REACHED});
        for (const NamedBytes& assignment : request.assignments) {
            const auto assignee = membership_.members.find(assignment.name);
            if (assignee != membership_.members.end())
                assignee->second.assignment.assign(assignment.bytes.begin(),
                                                   assignment.bytes.end());
        }
        has_assignment_ = is_unsaved_ = true;
    }
    respond(member.syncing, {Code::REBALANCE_IN_PROGRESS});
    return member.syncing.emplace();
}

void ClassicGroup::on_saved(std::int32_t generation, Code code, MonoTime now) {
    if (state_ != State::COMPLETING || generation != membership_.generation || !has_assignment_)
        return;
    for (auto& [member_id, member] : membership_.members) {
        if (member.syncing) member.heard_at = now;
        respond(member.syncing, code == Code::NONE ? sync_result(member) : SyncGroupResponse{code});
    }
    if (code != Code::NONE) return start_rebalance(now);
    enter(State::STABLE, now);
}

// --- members

ClassicGroup::Members::const_iterator ClassicGroup::find_instance(
    std::string_view instance_id) const {
    return std::ranges::find_if(membership_.members, [instance_id](const auto& each) {
        return each.second.instance_id == instance_id;
    });
}

Code ClassicGroup::check_member(const MemberName& name) const {
    const auto found = membership_.members.find(name.member_id);
    const bool is_known = found != membership_.members.end();
    if (is_known && (!name.instance_id || found->second.instance_id == name.instance_id))
        return Code::NONE;
    const bool is_replaced =
        name.instance_id && find_instance(*name.instance_id) != membership_.members.end();
    return is_replaced ? Code::FENCED_INSTANCE_ID : Code::UNKNOWN_MEMBER_ID;
}

Code ClassicGroup::check_claim(const MemberClaim& claim) const {
    const Code known = check_member(claim.member);
    if (known != Code::NONE) return known;
    return claim.generation == membership_.generation ? Code::NONE : Code::ILLEGAL_GENERATION;
}

Code ClassicGroup::heartbeat(const MemberClaim& claim, MonoTime now) {
    const Code refusal = check_claim(claim);
    if (refusal != Code::NONE) return refusal;
    membership_.members.find(claim.member.member_id)->second.heard_at = now;
    return state_ == State::PREPARING ? Code::REBALANCE_IN_PROGRESS : Code::NONE;
}

Code ClassicGroup::check_commit(const MemberClaim& claim, const Offsets&, MonoTime now) {
    // A client that assigns partitions itself, or an administrator.
    if (claim.generation < 0 && state_ == State::EMPTY) return Code::NONE;
    const Code refusal = heartbeat(claim, now);
    // Members commit what they have processed before they join again.
    if (refusal != Code::NONE && refusal != Code::REBALANCE_IN_PROGRESS) return refusal;
    return state_ == State::COMPLETING ? Code::REBALANCE_IN_PROGRESS : Code::NONE;
}

Code ClassicGroup::leave(const MemberName& name, MonoTime now) {
    if (const auto promised = promised_ids_.find(name.member_id); promised != promised_ids_.end()) {
        promised_ids_.erase(promised);
        try_to_complete_join(now);
        return Code::NONE;
    }
    // An administrator names only the instance.
    const bool is_by_instance = name.member_id.empty() && name.instance_id;
    const Code known = is_by_instance ? Code::NONE : check_member(name);
    if (known != Code::NONE) return known;
    const auto found = is_by_instance ? find_instance(*name.instance_id)
                                      : std::as_const(membership_.members).find(name.member_id);
    if (found == membership_.members.end()) return Code::UNKNOWN_MEMBER_ID;
    remove_members([leaving = &found->second](const Member& each) { return &each == leaving; });
    start_rebalance(now);
    return Code::NONE;
}

void ClassicGroup::expel(const std::vector<std::string>& member_ids, MonoTime now) {
    for (const std::string& member_id : member_ids)
        fail_requests(membership_.members.extract(member_id).mapped(), member_id,
                      Code::UNKNOWN_MEMBER_ID);
    start_rebalance(now);
}

void ClassicGroup::expel_if(const std::function<bool(const Member&)>& is_unwanted, MonoTime now) {
    if (remove_members(is_unwanted)) start_rebalance(now);
}

template <class Predicate>
bool ClassicGroup::remove_members(const Predicate& is_gone) {
    const std::size_t count = membership_.members.size();
    for (auto at = membership_.members.begin(); at != membership_.members.end();) {
        if (!is_gone(at->second)) {
            ++at;
            continue;
        }
        fail_requests(at->second, at->first, Code::UNKNOWN_MEMBER_ID);
        at = membership_.members.erase(at);
    }
    return membership_.members.size() < count;
}

MonoTime ClassicGroup::next_deadline() const {
    MonoTime next = std::min(phase_deadline_, delayed_until_.value_or(NEVER));
    for (const auto& [member_id, member] : membership_.members)
        next = std::min(next, expiry_of(member));
    for (const auto& [member_id, lapses_at] : promised_ids_)
        next = std::min(next, lapses_at);
    return next;
}

void ClassicGroup::on_deadline(MonoTime now) {
    std::erase_if(promised_ids_, [now](const auto& each) { return each.second <= now; });
    const bool is_sync_late = state_ == State::COMPLETING && phase_deadline_ <= now;
    const bool has_removed = remove_members([&](const Member& member) {
        return expiry_of(member) <= now || (is_sync_late && !member.syncing);
    });
    if (has_removed || is_sync_late) return start_rebalance(now);
    try_to_complete_join(now);
}

void ClassicGroup::fail_waiting(Code code) {
    for (auto& [member_id, member] : membership_.members)
        fail_requests(member, member_id, code);
}

ByteVector ClassicGroup::record(std::string_view name, const StoredGroup*) const {
    return membership_record(name, membership_.encode());
}

GroupProtocol::Summary ClassicGroup::summary() const {
    constexpr std::array NAMES = {"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"};
    return {"classic", NAMES.at(static_cast<std::size_t>(state_)), membership_.protocol_type,
            membership_.protocol, membership_.generation};
}

std::vector<GroupProtocol::MemberView> ClassicGroup::view_members(const Catalog& catalog) const {
    std::vector<MemberView> views;
    for (const auto& [member_id, member] : membership_.members) {
        views.push_back({member_id, &member, {}});
        if (membership_.protocol_type != CONSUMER_PROTOCOL_TYPE) continue;
        if (const std::optional<ClassicAssignment> assignment = parse_assignment(member.assignment))
            views.back().partitions = to_partition_set(assignment->topics, catalog);
    }
    return views;
}

void ClassicGroup::visit_members(const MemberVisitor& visit) const {
    for (const auto& [member_id, member] : membership_.members)
        visit(member_id, member);
}

Member* ClassicGroup::member_with_id(std::string_view member_id) {
    const auto found = membership_.members.find(member_id);
    return found == membership_.members.end() ? nullptr : &found->second;
}

TopicNames ClassicGroup::topics_of_member(std::string_view member_id) const {
    return subscription_of(membership_, membership_.members.at(std::string(member_id)));
}

std::size_t ClassicGroup::size_bytes() const {
    std::size_t bytes = membership_.protocol_type.size();
    for (const auto& [member_id, member] : membership_.members)
        bytes += member.size_bytes();
    for (const auto& [member_id, lapses_at] : promised_ids_)
        bytes += PROMISED_ID_MEMORY_BYTES + member_id.size();
    return bytes;
}

std::size_t ClassicGroup::growth_bytes(const JoinGroupRequest& request,
                                       const Joiner& joiner) const {
    Member joined;
    joined.instance_id = request.member.instance_id;
    update_member(joined, request, joiner, {});
    const std::size_t bytes = joined.size_bytes();
    const auto known = membership_.members.find(request.member.member_id);
    if (known == membership_.members.end()) return bytes;
    return bytes - std::min(bytes, known->second.size_bytes() - known->second.assignment.size());
}

std::size_t ClassicGroup::growth_bytes(const SyncGroupRequest& request) const {
    std::size_t bytes = 0;
    for (const NamedBytes& assignment : request.assignments)
        bytes += assignment.bytes.size();
    for (const auto& [member_id, member] : membership_.members)
        bytes -= std::min(bytes, member.assignment.size());
    return bytes;
}

}  // namespace mortar::kafka
