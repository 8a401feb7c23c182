#include "sim/observe/rare_watch.h"

#include <utility>

#include "core/base/assert.h"
#include "core/replica/timing.h"

namespace mortar::sim {

void RareWatch::on_replica_views(const std::vector<ReplicaView>& views) {
    std::size_t leader_count = 0;
    for (const ReplicaView& view : views) {
        if (!overslept_.empty()) note_awake(view);
        if (!view.is_leader) continue;
        ++leader_count;
        if (view.lease_until < view.now && is_paused_(view.broker))
            overslept_[view.broker] = view.life;
        note_leader(view);
    }
    const bool had_two = std::exchange(has_two_, leader_count > 1);
    MORTAR_SOMETIMES(has_two_ && !had_two, "run: a deposed leader does not know it yet");
}

void RareWatch::note_awake(const ReplicaView& view) {
    const auto overslept = overslept_.find(view.broker);
    if (overslept == overslept_.end() || is_paused_(view.broker)) return;
    MORTAR_SOMETIMES(overslept->second == view.life,
                     "run: a leader was paused past its lease and went on");
    overslept_.erase(overslept);
}

void RareWatch::note_leader(const ReplicaView& view) {
    if (view.leader_epoch <= leader_epoch_) return;
    const bool is_soon = view.now < leads_since_ + LEASE;
    MORTAR_SOMETIMES(leader_epoch_ > LeaderEpoch(0) && is_soon,
                     "run: two elections inside one lease");
    leader_epoch_ = view.leader_epoch;
    leads_since_ = view.now;
    truncated_.clear();
}

void RareWatch::on_down(std::size_t broker, bool was_ready) {
    MORTAR_SOMETIMES(!was_ready, "run: a broker died while it recovered");
    down_.insert(broker);
    MORTAR_SOMETIMES(broker_count_ > 1 && down_.size() == broker_count_,
                     "run: all brokers were down at once");
}

void RareWatch::on_truncated(std::size_t broker) {
    const bool is_new = truncated_.insert(broker).second;
    MORTAR_SOMETIMES(is_new && truncated_.size() > 1,
                     "run: two brokers cut their logs for the same leader");
}

}  // namespace mortar::sim
