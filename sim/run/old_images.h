// OldImages keeps the disk copy of the old-image nemesis.
// A broker on an old copy has lost what it had synced. The checkers take it for one with a new disk, and do not see its
// replica/state, so any vote or confirmation that it gives before it has become blank is a violation.
#pragma once

#include <optional>
#include <set>

#include "sim/state/run_state.h"

namespace mortar::sim {

class OldImages {
  public:
    explicit OldImages(RunState& state) : state_(state) {}

    // These two are described in FaultControl.
    bool copy_or_roll_back(BrokerNode& broker);
    void after_wipe(BrokerNode& broker);
    // The checkers would forget the corruption that a copy brings back.
    void on_rot(const BrokerNode& broker) { rotted_.insert(broker.index()); }
    // A broker is on an old copy, or about to be. Only the stamps that its peers have kept can show that.
    bool is_rolling_back() const;
    void forget_copy() { copy_.reset(); }

  private:
    struct Copy {
        std::size_t broker = 0;
        DiskState disk;
        peer::DiskStamp stamp;
        bool is_due = false;
    };

    void take_copy(BrokerNode& broker);
    bool is_known_to_be_old(const Copy& copy) const;

    RunState& state_;
    std::optional<Copy> copy_;
    std::set<std::size_t> rotted_;
};

}  // namespace mortar::sim
