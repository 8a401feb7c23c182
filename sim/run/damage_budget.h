// DamageBudget: which broker may lose or alter what it has synced. It is one at a time, except that five voters may lose two disks.
// Once all brokers report healthy, and a corrupt one has had the occasion to read what was corrupted, any of them may be next.
// Only the members count. Corruption of a removed broker uses none of the budget, and a cluster that may shrink below three voters has no budget.
// It also holds the brokers to that report: while all are healthy, no disk may have a mark that would block an election.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/state/run_state.h"

namespace mortar::sim {

class DamageBudget {
  public:
    explicit DamageBudget(RunState& state) : state_(state) {}

    // Null while the budget is whole.
    BrokerNode* damaged() const { return damaged_; }
    bool is_used_by_another(const SimNode& node) const;
    // Corruption is promised to be borne only on one broker, because it can go unnoticed.
    bool may_lose_second_disk(const BrokerNode& broker) const;
    // A broker that is not a voter is needed for no election.
    bool is_blank_voter(BrokerNode& broker) const;
    void on_rot(BrokerNode& broker);
    void on_disk_lost(BrokerNode& broker);
    // While it is reserved, no fault may damage any disk.
    void set_reserved(bool is_reserved) { is_reserved_ = is_reserved; }
    void look();

  private:
    std::vector<BrokerNode*> members() const;
    void use(BrokerNode& broker);
    void check_no_marks();
    bool has_read_corruption() const;

    RunState& state_;
    BrokerNode* damaged_ = nullptr;
    bool has_second_loss_ = false;
    BrokerNode* last_corrupted_ = nullptr;
    std::optional<std::uint64_t> rotted_in_life_;
    bool is_reserved_ = false;
};

}  // namespace mortar::sim
