#include "sim/workload/episodes.h"

#include <algorithm>

#include "sim/base/fetch_plan.h"
#include "sim/workload/episode.h"

namespace mortar::sim {

Episodes::Episodes(RunState& state) {
    const Params& params = state.params;
    if (params["load_balancer"] != 0) episodes_.push_back(make_balancer_episode(state));
    if (params["health_probe"] != 0) episodes_.push_back(make_health_episode(state));
    if (params["failing_handlers"] != 0) episodes_.push_back(make_poison_episode(state));
    if (params["closes"] != 0) episodes_.push_back(make_close_episode(state));
    if (params["large_group"] != 0) episodes_.push_back(make_standby_episode(state));
    if (params["growth"] != 0) episodes_.push_back(make_growth_episode(state));
    if (params["imports"] != 0) episodes_.push_back(make_import_episode(state));
    if (params["tokens"] != 0) episodes_.push_back(make_rights_episode(state));
    if (has_rotations(params)) episodes_.push_back(make_rotation_episode(state));
    if (params["retries"] != 0) episodes_.push_back(make_retry_episode(state));
    if (params["retention_rounds"] != 0) episodes_.push_back(make_retention_episode(state));
    if (params["compaction"] != 0) episodes_.push_back(make_compaction_episode(state));
    const bool compacts =
        params["compaction"] != 0 || (has_kafka(params) && params["transactions"] != 0);
    if (params["interruptions"] != 0 && compacts && state.has_faults())
        episodes_.push_back(make_interruption_episode(state));
    if (params["step_faults"] != 0 && state.changes_members())
        episodes_.push_back(make_step_fault_episode(state));
    if (params["backups"] != 0 || state.restores_copy())
        episodes_.push_back(make_backup_episode(state));
    if (params["idle_topics"] != 0) episodes_.push_back(make_idle_topics_episode(state));
    if (has_kafka(params))
        std::ranges::move(make_kafka_episodes(state), std::back_inserter(episodes_));
    if (has_kafka(params) && params["transactions"] != 0)
        std::ranges::move(make_transaction_episodes(state), std::back_inserter(episodes_));
    if (fetch_source(params) != FetchFrom::LEADER) {
        episodes_.push_back(make_follower_episode(state));
        episodes_.push_back(make_every_follower_episode(state));
    }
    if (params["tiering"] != 0)
        std::ranges::move(make_archive_episodes(state), std::back_inserter(episodes_));
    if (params["commands"] != 0 && (state.has_faults() || state.options.pins.contains("commands")))
        episodes_.push_back(make_command_episode(state));
    if (has_share_workers(params) && params["share_resets"] != 0)
        episodes_.push_back(make_share_reset_episode(state));
    if (params["queues"] == 0) return;
    std::ranges::move(make_queue_episodes(state), std::back_inserter(episodes_));
    groups_ = native_queue_groups();
}

Episodes::~Episodes() {
    for (const auto& episode : episodes_)
        episode->kill();
}

void Episodes::start(const OnDeath& on_death) {
    for (const auto& episode : episodes_)
        episode->start(on_death);
}

bool Episodes::are_done() const {
    return std::ranges::all_of(episodes_, &Episode::is_done);
}

}  // namespace mortar::sim
