// 78: a member of a Kafka group loses its place, its generation or a partition only for a cause that the observer has seen. The
// causes are its own request, a process with its instance id, a silence as long as its session, and a rebalance that it has held
// up for its whole timeout. A new leader may also forget what the previous one had not yet confirmed with an assignment.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "sim/base/kafka_codec.h"
#include "sim/base/phases.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class MembersStay final : public KafkaChecker {
  public:
    MembersStay(const WorldView& world, Violations& violations)
        : KafkaChecker(KAFKA_MEMBERS_CHECKER, violations), world_(world) {}

    void on_call_arrived(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<MemberCall>(&any);
        if (call == nullptr) return;
        Group& group = groups_[call->member.group];
        if (call->joins() && call->member.member.instance_id) group.static_joins.push_back(call);
        const auto found = group.members.find(call->member.member.member_id);
        if (found == group.members.end()) return;
        Member& member = found->second;
        if (call->kind == Kind::LEAVE) member.has_left = true;
        if (call->joins() || call->kind == Kind::MODERN_HEARTBEAT) member.changes.push_back(call);
        if (!call->owned) return;
        member.reported = *call->owned;
        std::erase_if(member.held, [&](const auto& each) { return !call->owned->contains(each); });
    }

    void on_call_answered(const AnyKafkaCall& any) override {
        const auto* call = std::get_if<MemberCall>(&any);
        if (call == nullptr || call->kind == Kind::LEAVE) return;
        Group& group = groups_[call->member.group];
        if (call->joins() &&
            (call->has_succeeded() || call->error == kafka_wire::MEMBER_ID_REQUIRED))
            on_admitted(group.members[call->given_id], *call);
        const auto found = group.members.find(call->given_id.empty() ? call->member.member.member_id
                                                                     : call->given_id);
        if (found == group.members.end()) return;
        if (call->has_succeeded()) return on_success(group, found->second, *call);
        judge_error(group, found->second, *call);
    }

  private:
    using Kind = MemberCall::Kind;
    using Calls = std::vector<const MemberCall*>;
    struct Member {
        const MemberCall* admission = nullptr;  // that gave it its id
        const MemberCall* grant = nullptr;      // that gave it its latest generation
        Calls changes;                          // others that may have raised its generation
        Duration session_timeout = KAFKA_SESSION_TIMEOUT;
        Duration rebalance_timeout;
        MonoTime heard_at;    // its session did not begin earlier
        MonoTime settled_at;  // nothing was asked of it before
        bool is_stored = false;
        bool is_generation_stored = false;
        bool has_left = false;
        KafkaPartitions assigned;
        KafkaPartitions reported;
        KafkaPartitions held;  // assigned at some time, and not reported as given up since
    };
    struct Group {
        std::map<std::string, Member> members;
        Calls static_joins;
    };

    // A member of the new protocol keeps its id when it joins again, and so does a classic one in a group of that protocol.
    static void on_admitted(Member& member, const MemberCall& call) {
        if (member.admission == nullptr || call.kind == Kind::MODERN_HEARTBEAT) {
            member.admission = &call;
            member.heard_at = member.settled_at = call.arrived_at;
        }
        member.session_timeout = call.session_timeout.value_or(KAFKA_SESSION_TIMEOUT);
        member.rebalance_timeout = call.rebalance_timeout.value_or(member.rebalance_timeout);
    }

    void on_success(const Group& group, Member& member, const MemberCall& call) {
        const bool is_modern = call.kind == Kind::MODERN_HEARTBEAT;
        MORTAR_SOMETIMES(is_modern, "kafka: a member uses the new group protocol");
        if (call.kind == Kind::COMMIT) return judge_commit(group, member, call);
        member.heard_at = std::max(member.heard_at, call.arrived_at);
        if (call.kind == Kind::JOIN || is_modern) {
            member.grant = &call;
            member.is_generation_stored = false;
            std::erase_if(member.changes, [&call](const MemberCall* other) {
                return other == &call || !other->may_follow(call);
            });
        }
        if (call.kind == Kind::SYNC || is_modern)
            member.is_stored = member.is_generation_stored = true;
        if (call.assignment) {
            member.assigned = *call.assignment;
            member.held.insert(member.assigned.begin(), member.assigned.end());
            expect_free(group, member, member.assigned, call,
                        "a partition has one owner at a time");
        }
        if (is_modern ? std::ranges::includes(member.assigned, member.reported)
                      : call.kind != Kind::JOIN && member.is_generation_stored)
            member.settled_at = std::max(member.settled_at, call.arrived_at);
    }

    void judge_commit(const Group& group, const Member& member, const MemberCall& call) {
        if (member.grant != nullptr && member.grant->answer < call.arrival &&
            call.member.generation < member.grant->given_generation)
            expect_free(group, member, call.committed, call,
                        "a stale commit is refused once another member has its partition");
    }

    void expect_free(const Group& group, const Member& member, const KafkaPartitions& partitions,
                     const MemberCall& call, const char* promise) {
        for (const auto& each : group.members) {
            const Member& other = each.second;
            const auto shared = std::ranges::find_first_of(partitions, other.held);
            if (&other == &member || shared == partitions.end()) continue;
            // A commit takes effect long before its response.
            if (call.kind == Kind::COMMIT && other.grant->answer > call.arrival) continue;
            judge(may_be_gone(group, other, call.answered_at, call.term), promise, [&] {
                return Seen{fmt::format("{}: {} has partition {} of {}, and so has {}",
                                        call.member.group, each.first, shared->second,
                                        shared->first, call.member.member.member_id)};
            });
        }
        add_checks(1);
    }

    // A member that waits for the response to its JoinGroup or SyncGroup is not silent.
    void judge_error(const Group& group, const Member& member, const MemberCall& call) {
        const bool is_unknown = call.error == kafka_wire::UNKNOWN_MEMBER_ID ||
                                call.error == kafka_wire::FENCED_INSTANCE_ID;
        const bool is_stale = call.error == kafka_wire::ILLEGAL_GENERATION ||
                              call.error == kafka_wire::STALE_MEMBER_EPOCH ||
                              call.error == kafka_wire::FENCED_MEMBER_EPOCH;
        if (!is_unknown && !is_stale) return;
        const bool has_waited = call.kind == Kind::JOIN || call.kind == Kind::SYNC;
        const MonoTime at = has_waited ? call.arrived_at : call.answered_at;
        judge(
            may_be_gone(group, member, at, call.term) || (is_stale && may_be_stale(member, call)),
            is_unknown ? "a member is removed only if it is silent, late or replaced"
                       : "a member that keeps up with its group stays in its generation",
            [&] {
                return Seen{fmt::format(
                    "{}: {} gets error {}, {} ms after it was heard and {} ms after it was settled",
                    call.member.group, call.member.member.member_id, call.error,
                    (at - member.heard_at).to_ms(), (at - member.settled_at).to_ms())};
            });
    }

    bool may_be_gone(const Group& group, const Member& member, MonoTime at, BrokerTerm term) const {
        const MemberCall& admission = *member.admission;
        const auto replaces = [&admission](const MemberCall* join) {
            return join != &admission &&
                   join->member.member.instance_id == admission.member.member.instance_id &&
                   join->member.member.member_id != admission.given_id &&
                   join->may_follow(admission);
        };
        return member.has_left || !world_.clocks_keep_margin ||
               on_fastest_clock(at - member.heard_at) >= member.session_timeout ||
               on_fastest_clock(at - member.settled_at) >= member.rebalance_timeout ||
               std::ranges::any_of(group.static_joins, replaces) ||
               (!member.is_stored && may_have_reloaded(admission.term, term));
    }

    // A member of the new protocol may repeat a heartbeat whose response it has missed.
    bool may_be_stale(const Member& member, const MemberCall& call) const {
        if (member.grant == nullptr || call.member.generation != member.grant->given_generation ||
            (!member.is_generation_stored && may_have_reloaded(member.grant->term, call.term)))
            return true;
        const bool is_repeatable = call.kind == Kind::MODERN_HEARTBEAT && call.owned;
        return std::ranges::any_of(member.changes,
                                   [&](const MemberCall* other) {
                                       return other != &call &&
                                              (!is_repeatable || other->joins() ||
                                               other->sent_at < member.grant->sent_at ||
                                               other->sent_at > call.sent_at);
                                   }) ||
               call.sent_at < member.grant->sent_at;
    }

    bool may_have_reloaded(BrokerTerm before, BrokerTerm now) const {
        return before != now || world_.has_disk_error(now.broker) ||
               world_.corruptions.has_file(now.broker);
    }

    const WorldView& world_;
    std::map<std::string, Group> groups_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_member_checker(const WorldView& world,
                                                        Violations& violations) {
    return std::make_unique<MembersStay>(world, violations);
}

}  // namespace mortar::sim
