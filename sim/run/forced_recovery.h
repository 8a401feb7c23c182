// ForcedRecovery takes the leader's peers down while the faults last, and runs `cluster force-leader` on the leader. In a run whose
// members change, it does so with --members before the first change, and all others are gone. Otherwise a minority, or with
// forced_election=2 every other voter, returns with an empty disk.
// Invariant: it forces the election only if the survivor has synced all that the others have, so every checker still applies. If the
//            survivor has not, the others return with their disks. No fault damages a disk until three voters are healthy again.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "nemesis/nemesis.h"
#include "sim/run/damage_budget.h"
#include "sim/run/old_images.h"

namespace mortar::sim {

class ForcedRecovery {
  public:
    static bool is_wanted(const RunState& state);

    // It starts by itself. All arguments must outlive it.
    ForcedRecovery(RunState& state, FaultRunner& faults, DamageBudget& budget,
                   OldImages& old_images, std::function<void(SimNode&)> on_down);
    ForcedRecovery(const ForcedRecovery&) = delete;
    ForcedRecovery& operator=(const ForcedRecovery&) = delete;

    // Until the command has succeeded, or will not be run.
    bool is_pending() const { return is_pending_; }

  private:
    // The steps, in their order.
    void choose_survivor();
    void compare_disks(int tries_left);
    void run_command();
    void start_survivor();
    void await_recovery();

    bool is_sound(BrokerNode& broker) const;
    bool may_survive(BrokerNode& broker) const;
    // Those that keep their disks beside the survivor. Nothing while too few are sound.
    std::optional<BrokerSet> choose_keepers(const BrokerNode& survivor) const;
    void replace_lost_disks();
    bool has_all_of(BrokerNode& other) const;
    Result<void> force_leader(Fiber& fiber);
    // No broker starts on its node until release.
    void take_down(BrokerNode& broker);
    void release(BrokerNode& broker, Duration delay);
    void cut_power(BrokerNode& broker);

    RunState& state_;
    FaultRunner& faults_;
    DamageBudget& budget_;
    OldImages& old_images_;
    std::function<void(SimNode&)> on_down_;
    Rng rng_;
    MonoTime give_up_at_;
    BrokerNode* survivor_ = nullptr;
    BrokerSet keepers_;
    std::vector<BrokerNode*> others_;
    std::vector<PartitionKey> logs_;  // of the survivor's catalog
    MutationId applied_;              // the last mutation in it
    std::optional<std::uint64_t>
        command_life_;  // of the node, while the command runs or has succeeded
    bool has_forced_ = false;
    bool has_led_ = false;
    bool is_pending_ = true;
};

}  // namespace mortar::sim
