// ambush: a fault that waits for its moment. A crash at a drawn time almost never meets the millisecond between two syncs of a
// cut, or between a dead letter and the note that it is written; this one is there when it comes.
// Shape:     the run tells of every moment of a broker: a change to its disk, a frame to a peer, a rare event. Moments that differ
//            only in numbers are of one kind. An ambush lies at its node for its duration and minds a drawn part of all kinds; the
//            rarer one was in this run, the likelier it strikes. It strikes once, with plain faults of other families.
// Invariant: what it strikes with is over when its duration is.
// Source:    design 6 (rare events, crashpoints).
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <string_view>
#include <vector>

#include "io-sim/node.h"
#include "nemesis/fault.h"

namespace mortar::sim {

// The words that say what happens: {"rename", path, fiber}.
using Moment = std::initializer_list<std::string_view>;

class Ambushes {
  public:
    // In the place of one that lies there still.
    void lay(SimNode& node, const Fault& fault);
    // The faults that this moment brings, now or soon; mostly none.
    std::vector<Fault> spring(const SimNode& node, Moment moment,
                              const std::vector<SimNode*>& brokers);

    // An ambush for one particular moment. It sees every moment of its node until it returns faults, or another of its family
    // replaces it.
    using Trap = std::function<std::vector<Fault>(Moment)>;
    void lay_trap(const SimNode& node, std::string_view family, Trap trap) {
        traps_[node.index()][family] = std::move(trap);
    }
    std::vector<Fault> spring_trap(const SimNode& node, Moment moment);

  private:
    struct Ambush {
        MonoTime until;
        std::uint64_t draw = 0;
        Rng rng;
    };

    std::map<std::uint32_t, Ambush> lying_;               // by the index of the node
    std::map<std::uint64_t, std::uint64_t> seen_counts_;  // by kind
    // By the index of the node, and by family.
    std::map<std::uint32_t, std::map<std::string_view, Trap>> traps_;
};

}  // namespace mortar::sim
