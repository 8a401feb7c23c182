// ending: the part of a run after its faults. The cluster must heal, drain, agree and stop cleanly, each within a limit.
#pragma once

#include <map>

#include "sim/base/scenario.h"
#include "sim/run/supervisor.h"
#include "sim/state/leader_watch.h"

namespace mortar::sim {

class Ending {
  public:
    // look: shows the checkers the present state. drill: runs the run's drill; false if it has none.
    Ending(RunState& state, LeaderWatch& leaders, Supervisor& supervisor, Clients& clients,
           std::function<void()> look, std::function<bool()> is_changing_members,
           std::function<bool()> drill)
        : state_(state),
          leaders_(leaders),
          supervisor_(supervisor),
          clients_(clients),
          look_(std::move(look)),
          is_changing_members_(std::move(is_changing_members)),
          drill_(std::move(drill)) {}

    void run();

  private:
    bool serving() const { return leaders_.seen_leader() != nullptr; }
    // A broker that ends in good order, to start anew, serves no more: what it shows is not its last word.
    bool is_up() const;
    void judge_service();
    void heal_and_drain();
    void judge_object_storage();
    void judge_removals();
    // Of a group whose first SUB is still to come nothing is known, and nothing would be missing.
    bool drained();
    std::string drain_state();
    bool is_first_compaction_due(BrokerNode& leader) const;
    // Each broker has its time to catch up; then all copies are compared.
    void judge_replicas();
    // Leaves the leader's last sequences behind.
    bool replicas_are_level();
    // Whom the leader has not taken in, or who has not confirmed everything. Such a copy may end with records of a term that
    // is over: nobody committed them, they are cut when it is installed, and until then they count as many as the leader's.
    std::string followers_behind() const;
    // A planned crash may come this late too; then it is asked again in its next life.
    void stop_gracefully();
    bool all_stopped() const;
    bool all_serve() const;
    // Everything is synced now, and nothing is left behind.
    void look_for_the_last_time();
    std::string all_fiber_names() const;
    void judge_liveness(bool kept, const char* promise, const std::string& seen,
                        const Subject& subject = {});
    void judge_bound(bool kept, const std::string& seen);

    RunState& state_;
    LeaderWatch& leaders_;
    Supervisor& supervisor_;
    Clients& clients_;
    std::function<void()> look_;
    std::function<bool()> is_changing_members_;
    std::function<bool()> drill_;
    std::map<PartitionKey, Sequence> drained_ends_;  // when every group had settled everything
};

}  // namespace mortar::sim
