// PoisonChecker: the part of 28 that says what counts as a failure. It follows one round at a time: a group on a partition with one
// message that always fails its handler.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

class PoisonChecker final : public Checker {
  public:
    struct Round {
        std::string group;
        std::uint64_t message_count = 0;
        std::uint64_t failure_count = 0;  // that make the poison message a dead letter
        MonoTime deadline;
        bool is_healed = false;  // it begins after the faults
    };

    PoisonChecker(Violations& violations, const Clock& clock)
        : Checker(28, violations), clock_(clock) {}

    void begin_round(Round round);
    void on_handled(Sequence sequence) { handled_.insert(sequence); }
    // Returns how often the handler has failed in this round.
    std::uint64_t on_failed(Sequence sequence);
    // That counts as a failure of some messages, and can lose a NACK.
    void on_connection_lost() { round_.is_healed = false; }
    bool is_settled() const { return state_.ack_floor.value >= round_.message_count; }
    void end_round();

    void on_consumer_request(ConnId conn, const ConsumerRequest& request) override;
    void on_group_view(const GroupView& view) override;
    void on_broker_down() override { on_connection_lost(); }
    void on_idle() override;

  private:
    Seen seen() const;

    const Clock& clock_;
    Round round_;
    std::set<Sequence> handled_;
    std::uint64_t failure_count_ = 0;
    Delivery::PartitionState state_{};
};

}  // namespace mortar::sim
