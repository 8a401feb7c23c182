// nemesis: the fault families. Each plans its faults of a run from its own stream and knows how to
// make them happen.
// Shape:     plan_faults() gives a schedule sorted by time; FaultRunner applies one, counts, and
//            brings nodes back.
// Invariant: a schedule is a function of seed, families and parameters; taking a family out leaves
//            the others as they are.
// Errors:    parse_families: INVALID_ARGUMENT naming the families that exist.
// Source:    design 6 (nemeses, swarm).
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/env/rng.h"
#include "io-sim/node.h"
#include "nemesis/ambush.h"
#include "nemesis/fault.h"

namespace mortar::sim {

struct FaultParameters {
    // No fault begins outside of this span, and those that last are over at its end. What comes after it is for healing.
    MonoTime begin;
    MonoTime end;
    std::vector<std::string> brokers;
    std::vector<std::string> clients;  // struck less often; may be empty
    // The broker whose disk may lose or alter what it had synced in this span; empty: none may. Such a fault is withheld
    // while another broker is blank or damaged, so what the others have synced is enough to keep every promise.
    std::string victim = {};
};

// What a fault may use, and whom it tells.
struct FaultControl {
    // The node has just died: its fibers are gone, the program drops what it knew of them.
    std::function<void(SimNode&)> on_down = nullptr;
    // The node lives again: the program spawns its first fiber.
    std::function<void(SimNode&)> on_up = nullptr;
    // Who leads now; nullptr when nobody does.
    std::function<SimNode*()> leader = nullptr;
    // SIGTERM and a new process; nothing when it is down.
    std::function<void(SimNode&)> restart = nullptr;
    // This release or the previous one is installed on the node, and runs from its next start on.
    std::function<void(SimNode&, bool is_previous)> install = nullptr;
    // A file of the node holds other bytes than were written.
    std::function<void(SimNode&, const std::string& path)> on_rot = nullptr;
    // The journal is about to be corrupted, and can be read whole for the last time.
    std::function<void(SimNode&)> before_journal_rot = nullptr;
    // The dead node comes back at once, with an empty disk: what an operator installs must be installed again.
    std::function<void(SimNode&)> on_wiped = nullptr;
    // Copies the broker's disk. True instead if an earlier copy is now due to replace it: both peers can tell that it is old.
    std::function<bool(SimNode&)> copy_or_roll_back = nullptr;
    // The disk of a node that comes back has just been emptied.
    std::function<void(SimNode&)> after_wipe = nullptr;
    // The broker has not been installed since its disk was new.
    std::function<bool(SimNode&)> is_blank = nullptr;
    // Another broker has lost or altered what it had synced, and is not known to be repaired.
    std::function<bool(const SimNode&)> is_another_damaged = nullptr;
    // Although another broker has lost its disk, the voters are enough to bear the loss of this one too.
    std::function<bool(SimNode&)> may_lose_second_disk = nullptr;
    // The node is down, and will come back with an empty disk.
    std::function<void(SimNode&)> on_disk_lost = nullptr;
    std::vector<SimNode*> brokers = {};
};

struct FaultScene {
    SimWorld& world;
    const FaultControl& control;
    // Nodes that come back with an empty disk. Until then it holds what it had synced, like that of any node that is down:
    // what the others were told of it is as true as before.
    std::set<std::string>& lost_disks;
    Ambushes& ambushes;

    // Another broker is blank or damaged, so the copy of this node may be one of only two.
    bool is_budget_used_by_another(const SimNode& node) const;
};

class Nemesis {
  public:
    virtual ~Nemesis() = default;
    virtual std::string_view name() const = 0;
    // Appends this family's faults.
    virtual void plan(const FaultParameters& parameters, Rng& rng,
                      std::vector<Fault>& schedule) const = 0;
    // False when there was nothing to break: the node is down already, no connection.
    virtual bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const = 0;

  protected:
    // How often and how long this run's faults are: rare and long, or frequent and short.
    struct Rhythm {
        Duration gap_mean;
        Duration duration_max;
    };
    static Rhythm draw_rhythm(Rng& rng);
    // A client now and then, else a broker; of several brokers often the one that leads.
    static std::string draw_node(const FaultParameters& parameters, Rng& rng);
    static std::string draw_broker(const FaultParameters& parameters, Rng& rng);
    // Calls strike(at, duration) along the span.
    static void beat(const FaultParameters& parameters, Rng& rng,
                     const std::function<void(MonoTime at, Duration duration)>& strike);
};

// One a file: nemesis/<name>.cc.
const Nemesis& kill_nemesis();
const Nemesis& power_nemesis();
const Nemesis& torn_nemesis();
const Nemesis& reset_nemesis();
const Nemesis& pause_nemesis();
const Nemesis& partition_nemesis();
const Nemesis& clock_nemesis();
const Nemesis& slow_disk_nemesis();
const Nemesis& fsync_fail_nemesis();
const Nemesis& disk_full_nemesis();
const Nemesis& bitrot_nemesis();
const Nemesis& slow_net_nemesis();
const Nemesis& rolling_nemesis();
const Nemesis& slow_file_nemesis();
const Nemesis& file_fail_nemesis();
const Nemesis& blackout_nemesis();
const Nemesis& blackout_rot_nemesis();
const Nemesis& new_log_nemesis();
const Nemesis& wipe_nemesis();
const Nemesis& old_image_nemesis();
const Nemesis& upgrade_nemesis();
const Nemesis& ambush_nemesis();
const Nemesis& tail_rot_nemesis();
const Nemesis& block_rot_nemesis();
const Nemesis& late_frames_nemesis();
const Nemesis& midway_nemesis();
// Outside the fault model, so it is selected by name only, never by swarm or all.
const Nemesis& wild_clock_nemesis();

// In the order of the documents. With one broker: kill, power, torn, pause, reset; what else there is asks for a second
// copy, or has one broker wait.
const std::vector<const Nemesis*>& swarm_nemeses(std::size_t broker_count);
// The families of store.cc, which swarm and all include only in a run with an object store.
const std::vector<const Nemesis*>& store_nemeses();
const std::vector<const Nemesis*>& all_nemeses();
const Nemesis* find_nemesis(std::string_view name);

// "none", "swarm" (a non-empty subset drawn from the seed), "all" (that swarm may draw), or names joined by commas. Such
// names may follow swarm, too: "swarm,upgrade".
Result<std::vector<const Nemesis*>> parse_families(std::string_view text, std::uint64_t seed,
                                                   std::size_t broker_count = 1,
                                                   bool has_store = false);
std::string format_families(const std::vector<const Nemesis*>& families);

std::vector<Fault> plan_faults(const std::vector<const Nemesis*>& families, std::uint64_t seed,
                               const FaultParameters& parameters);

class FaultRunner {
  public:
    using Control = FaultControl;
    // Must live as long as the world runs.
    FaultRunner(SimWorld& world, Control control) : world_(world), control_(std::move(control)) {}

    void schedule(const std::vector<Fault>& faults);
    // Scheduled faults that are due before then are dropped. Those under way end as planned.
    void skip_until(MonoTime until) { skip_until_ = until; }
    // Now, outside of any fiber.
    void apply(const Fault& fault);
    // From anywhere. An ambush that waited for it strikes when the fibers of this instant have run.
    void on_moment(const SimNode& node, Moment moment);
    // Also for a node that the program stopped itself: it comes back after delay.
    void bring_back(SimNode& node, Duration delay);

    // For a node that is down: it will come back with an empty disk.
    void lose_disk(SimNode& node);
    // It is down, and will come back with an empty disk.
    bool has_lost_disk(const SimNode& node) const { return lost_disks_.contains(node.name()); }
    // By family, of those that found something to break.
    const std::map<std::string, std::uint64_t>& fired() const { return fired_; }
    std::uint64_t fired_count() const;
    const std::vector<Fault>& history() const { return history_; }

  private:
    void restart_if_due(SimNode& node);

    SimWorld& world_;
    Control control_;
    std::map<std::string, std::uint64_t> fired_;
    std::map<std::string, MonoTime> back_at_;  // by node, while it is down
    std::set<std::string> lost_disks_;         // of nodes that are down
    Ambushes ambushes_;
    std::vector<Fault> history_;
    MonoTime skip_until_;
};

}  // namespace mortar::sim
