#include "sim/workload/member_operator.h"

#include <algorithm>

#include "core/wire/codec.h"

namespace mortar::sim {
namespace {

constexpr Duration MEMBERS_POLL = milliseconds(100);

NodeId take_any(std::vector<NodeId>& nodes, Rng& rng) {
    const NodeId taken = nodes[rng.below(nodes.size())];
    std::erase(nodes, taken);
    return taken;
}

}  // namespace

MemberOperator::MemberOperator(RunState& state, DestroyDisk destroy_disk,
                               std::function<bool()> is_held_back)
    : Episode(state, "member-operator"),
      destroy_disk_(std::move(destroy_disk)),
      is_held_back_(std::move(is_held_back)),
      checker_(add_checker<MemberChecker>(state.view)),
      reports_(add_checker<MemberReportChecker>(state.view, state.params["nodes"])),
      link_(env_, link_options()) {}

// If the faults have let no change happen, one follows them.
Result<void> MemberOperator::run(Fiber& fiber) {
    deadline_ = after(patience());
    link_.start();
    while (is_held_back_())
        MORTAR_TRY(sleep(fiber, MEMBERS_POLL));
    if (const auto& forced = state_.view.forced)
        reports_.on_forced(state_.brokers[forced->survivor]->node_id());
    ClusterMembership current = MORTAR_TRY(await_done(fiber));
    while (faults_on() || current.version == 0) {
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(200, 3'000))));
        const MembershipChange change = draw_change(current);
        if (change == MembershipChange{}) continue;
        if (!change.removed.empty() && faults_on() && rng_.one_in(4)) {
            cut_power(*state_.brokers[change.removed.front().value - 1U],
                      std::min<Duration>(seconds(rng_.between(3, 10)),
                                         state_.faults_end - state_.world.now()));
        }
        MORTAR_TRY(request(fiber, change));
        current = MORTAR_TRY(await_done(fiber));
    }
    link_.close(fiber);
    for (const auto& broker : state_.brokers) {
        if (broker->is_retired || current.find(broker->node_id()) != nullptr) continue;
        broker->is_retired = true;
        cut_power(*broker, {});
    }
    return sleep(fiber, MEMBERS_POLL);
}

Result<MembershipReport> MemberOperator::send(Fiber& fiber, const wire::Manage& request) {
    while (true) {
        MORTAR_TRY(sleep(fiber, MEMBERS_POLL));
        Result<MembershipReport> report = send_once(fiber, request);
        if (report.ok() || report.is(ErrorCode::OUT_OF_RANGE) || node_.clock().now() >= deadline_)
            return report;
    }
}

// client::manage would hide the attempts whose outcome is unknown.
Result<MembershipReport> MemberOperator::send_once(Fiber& fiber, const wire::Manage& request) {
    MORTAR_TRY(link_.wait_up(fiber, deadline_));
    const wire::Declare declare{"", 0, wire::DECLARE_FLAG_LOOKUP | wire::DECLARE_FLAG_MANAGE,
                                request};
    const Result<ByteVector> response =
        link_.request(fiber, wire::Op::DECLARE, client::encoded(declare), deadline_);
    const bool changes = request.action == wire::ManageAction::CHANGE_MEMBERS;
    if (!response.ok()) {
        if (changes && error_info(response.error().code).outcome == ErrorOutcome::UNKNOWN)
            reports_.on_outcome_unknown(request.members);
        return response.error();
    }
    MembershipReport report = MORTAR_TRY(wire::decode_manage_result(*response)).members.value();
    reports_.on_report(report);
    if (changes) reports_.on_accepted(request.members, report.membership.version);
    return report;
}

Result<void> MemberOperator::request(Fiber& fiber, const MembershipChange& change) {
    while (true) {
        const Result<MembershipReport> report =
            send(fiber, {.action = wire::ManageAction::CHANGE_MEMBERS, .members = change});
        MORTAR_SOMETIMES(report.is(ErrorCode::OUT_OF_RANGE), "members: a change is refused");
        if (report.is(ErrorCode::OUT_OF_RANGE)) return {};
        if (!report.ok()) return report.error();
        MORTAR_SOMETIMES(report->membership.members.size() == 1 && !change.added.empty(),
                         "members: a change starts from one node");
        if (change.is_part_of(report->membership)) return {};
    }
}

Result<ClusterMembership> MemberOperator::await_done(Fiber& fiber) {
    int polls_until_interference = rng_.one_in(2) ? static_cast<int>(rng_.below(8)) : -1;
    while (true) {
        MembershipReport report =
            MORTAR_TRY(send(fiber, {.action = wire::ManageAction::DESCRIBE_MEMBERS}));
        if (report.waiting_for.empty()) {
            on_done(report.membership);
            return std::move(report.membership);
        }
        if (after(seconds(1)) >= deadline_)
            return make_error(ErrorCode::TIMED_OUT, "the change waits: " + report.waiting_for);
        if (report.membership.is_changing() && polls_until_interference-- == 0)
            MORTAR_TRY(request(fiber, draw_interference(report.membership)));
    }
}

// Empty if this draw changes nothing.
MembershipChange MemberOperator::draw_change(const ClusterMembership& current) {
    constexpr std::size_t SIZES[] = {3, 3, 3, 4, 5, 5};
    if (!current.removed.empty() && rng_.one_in(5))
        return {{added_member(current.removed[rng_.below(current.removed.size())])}};
    std::vector<NodeId> spares = unused_spares(current);
    std::vector<NodeId> staying = current.voters();
    const bool goes_small = state_.params["small_clusters"] != 0 && rng_.one_in(2);
    const std::size_t size = goes_small ? 1 + rng_.below(2) : SIZES[rng_.below(std::size(SIZES))];
    const std::size_t added_max =
        std::min({spares.size(), size, MEMBER_COUNT_MAX - staying.size()});
    const std::size_t added_min = std::min(added_max, size - std::min(size, staying.size()));
    MembershipChange change;
    for (std::size_t left = added_min + rng_.below(added_max - added_min + 1); left > 0; --left)
        change.added.push_back(added_member(take_any(spares, rng_)));
    while (staying.size() + change.added.size() > size)
        change.removed.push_back(take_any(staying, rng_));
    return change;
}

// A second change must be refused, unless the first one has just ended.
MembershipChange MemberOperator::draw_interference(const ClusterMembership& current) {
    const std::vector<NodeId> spares = unused_spares(current);
    if (spares.empty() || rng_.one_in(2)) return {.cancels = true};
    return {{added_member(spares.front())}};
}

std::vector<NodeId> MemberOperator::unused_spares(const ClusterMembership& current) const {
    std::vector<NodeId> spares;
    for (const auto& broker : state_.brokers) {
        const NodeId id = broker->node_id();
        if (current.find(id) == nullptr && !current.was_removed(id)) spares.push_back(id);
    }
    return spares;
}

void MemberOperator::on_done(const ClusterMembership& current) {
    if (std::exchange(done_version_, current.version) == current.version) return;
    MORTAR_SOMETIMES(true, "members: a change is done");
    checker_.on_change_done(current);
    const BrokerSet founders = first_brokers(state_.params["nodes"]);
    BrokerSet removed = broker_set(current.removed);
    // The operator forgets the new configuration only where that is harmless.
    if ((removed & founders).any() || rng_.one_in(2)) {
        for (const NodeId voter : current.voters())
            state_.brokers[voter.value - 1U]->configure_to_join(broker_set(current.voters()));
    }
    // If all founders returned with empty disks and their first configuration, nothing could tell them from a new cluster.
    const bool may_return = (founders & ~removed).any();
    for (const auto& broker : state_.brokers) {
        if (removed[broker->index()] && !broker->is_removed) dispose_of(*broker, may_return);
    }
}

void MemberOperator::dispose_of(BrokerNode& removed, bool may_return) {
    removed.is_removed = true;
    if (may_return && rng_.one_in(3)) return;
    removed.is_retired = !may_return || rng_.one_in(2);
    MORTAR_SOMETIMES(!removed.is_retired, "members: a removed broker returns with an empty disk");
    cut_power(removed, milliseconds(rng_.between(20, 2'000)));
    state_.world.after({}, [this, &removed] { destroy_disk_(removed); });
}

// A node can be killed only between the steps of the world.
void MemberOperator::cut_power(BrokerNode& broker, Duration back_after) {
    state_.world.after({}, [this, &broker, back_after] {
        const bool was_alive = broker.node().alive();
        if (broker.node().powered()) broker.node().power_loss({});
        if (was_alive) on_death_(broker.node(), back_after);
    });
}

}  // namespace mortar::sim
