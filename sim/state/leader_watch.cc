#include "sim/state/leader_watch.h"

#include <fmt/format.h>

#include <set>

#include "core/base/assert.h"
#include "sim/base/rare_events.h"
#include "sim/observe/group_views.h"

namespace mortar::sim {

BrokerNode* LeaderWatch::leader() const {
    BrokerNode* newest = nullptr;
    // Who was deposed may not know it yet.
    LeaderEpoch leader_epoch = newest_epoch_;
    for (const auto& broker : state_.brokers) {
        if (!broker->serving) continue;
        const ReplicaView view = broker->replica_view();
        if (!view.is_leader || view.leader_epoch < leader_epoch) continue;
        newest = broker.get();
        leader_epoch = view.leader_epoch;
    }
    return newest;
}

void LeaderWatch::view_replicas() {
    replica_views_.clear();
    for (const auto& broker : state_.brokers) {
        if (broker->is_ready()) replica_views_.push_back(broker->replica_view());
    }
    for (auto& checker : state_.checkers)
        checker->on_replica_views(replica_views_);
    if (is_of_run_) state_.rare_watch.on_replica_views(replica_views_);
}

bool LeaderWatch::is_mixed() const {
    std::set<std::uint16_t> versions;
    for (const auto& broker : state_.brokers) {
        if (broker->serving) versions.insert(broker->running_peer_version());
    }
    return versions.size() > 1;
}

void LeaderWatch::look() {
    if (state_.is_cluster()) view_replicas();
    for (const auto& broker : state_.brokers) {
        if (!broker->is_ready() || broker->serving) continue;
        broker->serving = true;
        state_.tell(broker->name() + " serves");
    }
    BrokerNode* leading = leader();
    if (leading == nullptr) {
        if (state_.world.now() <= state_.faults_end)
            state_.report.leaderless_ms += VIEW_EVERY.to_ms();
        office_.reset();
        return;
    }
    if (!leading->is_ready()) return;  // it is about to stop
    MORTAR_SOMETIMES(is_of_run_ && is_mixed(), MIXED_CLUSTER);
    const ReplicaView office = leading->replica_view();
    const LeaderEpoch leader_epoch = office.leader_epoch;
    newest_epoch_ = std::max(newest_epoch_, leader_epoch);
    const bool is_new =
        !office_ || office_->broker != leading || office_->leader_epoch != leader_epoch;
    if (is_new) take_office(*leading, leader_epoch);
    for (const GroupView& view : group_views(*leading->broker(), office)) {
        for (auto& checker : state_.checkers)
            checker->on_group_view(view);
    }
}

void LeaderWatch::take_office(BrokerNode& broker, LeaderEpoch leader_epoch) {
    office_ = Office{&broker, leader_epoch};
    ++state_.report.leader_terms;
    if (state_.is_cluster()) {
        const bool is_again = is_of_run_ && is_followed_;
        MORTAR_SOMETIMES(is_again, ELECTED_AGAIN);
        MORTAR_SOMETIMES(state_.view.voters_in(leader_epoch).count() == 5 && is_again,
                         "run: a leader is elected among five voters");
        is_followed_ = true;
        state_.tell(fmt::format("{} leads in leader_epoch {}", broker.name(), leader_epoch.value));
        // What the one before had under way may be forgotten, as if it had died.
        for (auto& checker : state_.checkers)
            checker->on_broker_down();
    }
    for (auto& checker : state_.checkers)
        checker->on_broker_up();
    logs_.note(*broker.broker());
    logs_.show(broker, broker.cached_image());
}

}  // namespace mortar::sim
