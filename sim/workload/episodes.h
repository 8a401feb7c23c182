// Episodes: those that the parameters of a run switch on. One that is off adds no node and draws no random number.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/env/clock.h"

namespace mortar::sim {

class Episode;
class SimNode;
struct RunState;

// An episode has killed this node, which is to be restarted after the delay.
using OnDeath = std::function<void(SimNode& node, Duration back_after)>;

// Each is described in its source file.
std::unique_ptr<Episode> make_balancer_episode(RunState& state);
std::unique_ptr<Episode> make_health_episode(RunState& state);
std::unique_ptr<Episode> make_poison_episode(RunState& state);
std::unique_ptr<Episode> make_close_episode(RunState& state);
std::unique_ptr<Episode> make_standby_episode(RunState& state);
std::unique_ptr<Episode> make_growth_episode(RunState& state);
std::unique_ptr<Episode> make_import_episode(RunState& state);
std::unique_ptr<Episode> make_rights_episode(RunState& state);
std::unique_ptr<Episode> make_rotation_episode(RunState& state);
std::unique_ptr<Episode> make_retry_episode(RunState& state);
std::unique_ptr<Episode> make_retention_episode(RunState& state);
std::unique_ptr<Episode> make_compaction_episode(RunState& state);
std::unique_ptr<Episode> make_interruption_episode(RunState& state);
std::unique_ptr<Episode> make_step_fault_episode(RunState& state);
std::unique_ptr<Episode> make_follower_episode(RunState& state);
std::unique_ptr<Episode> make_every_follower_episode(RunState& state);
std::unique_ptr<Episode> make_share_reset_episode(RunState& state);
std::unique_ptr<Episode> make_command_episode(RunState& state);
std::unique_ptr<Episode> make_backup_episode(RunState& state);
std::unique_ptr<Episode> make_idle_topics_episode(RunState& state);
std::vector<std::unique_ptr<Episode>> make_kafka_episodes(RunState& state);
std::vector<std::unique_ptr<Episode>> make_transaction_episodes(RunState& state);
std::vector<std::unique_ptr<Episode>> make_queue_episodes(RunState& state);
std::vector<std::unique_ptr<Episode>> make_archive_episodes(RunState& state);
// Of the queue episode.
std::vector<std::string> native_queue_groups();

class Episodes {
  public:
    explicit Episodes(RunState& state);
    ~Episodes();
    Episodes(const Episodes&) = delete;
    Episodes& operator=(const Episodes&) = delete;

    void start(const OnDeath& on_death);
    bool are_done() const;
    // Those that stay, and whose deliveries are checked for completeness.
    const std::vector<std::string>& groups() const { return groups_; }

  private:
    std::vector<std::unique_ptr<Episode>> episodes_;
    std::vector<std::string> groups_;
};

}  // namespace mortar::sim
