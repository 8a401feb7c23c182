// One member of a group: its epochs, notices, partitions, credit and liveness. Guarantees G3 to G5, C2, C4 and D9.
#pragma once

#include "sim/model/partition_model.h"

namespace mortar::sim::model {

class MemberModel {
  public:
    enum class End : std::uint8_t {
        LEFT,
        DISCONNECTED,
        DISMISSED,
        EXPELLED,
        GROUP_DELETED,
        TOPIC_DELETED
    };
    struct Holding {
        PartitionModel* partition = nullptr;
        std::uint64_t ownership_epoch = 0;
        bool is_confirmed = false;  // its ASSIGN
        bool is_revoked = false;
        bool is_served() const { return is_confirmed && !is_revoked; }
    };

    MemberModel(Context& context, const GroupHistory& group, Connection connection,
                const Subscribe& request, const Subscribed& result);

    const GroupHistory& group() const { return group_; }
    Place place() const { return {group_.name}; }
    std::uint64_t id() const { return first_.member; }
    std::uint64_t subscription() const { return first_.subscription; }
    Connection connection() const { return account_->connection; }
    const Window& window() const { return account_->window; }
    const std::map<std::uint64_t, Holding>& holdings() const { return holdings_; }
    std::optional<End> ended() const { return ended_; }
    bool awaits(std::uint64_t notice) const { return notices_.contains(notice); }

    // Each returns the response that the request must get, and applies it if that is OK.
    Code on_pull(const Pull& pull);
    Code on_heartbeat(const Heartbeat& heartbeat);
    Code on_credit(const Credit& credit);
    Code on_confirm(const Confirm& confirm);
    // OK if the member may settle messages of that partition.
    Code on_settle(const Settle& settle);

    void set_pulling(bool is_pulling);
    void on_notice(const Notice& notice, PartitionModel& partition);
    void on_expelled();
    void end(End reason);
    void check_timers() const;

  private:
    struct PendingNotice {
        Notice notice;
        Time deadline = 0;
    };

    bool knows_membership_epoch(std::uint64_t value) const;
    bool knows_epochs(const Credentials& credentials) const;
    Time expelled_at() const;

    Context& context_;
    const GroupHistory& group_;
    Credentials first_;
    Credentials newest_;
    bool renews_;
    std::shared_ptr<Account> account_;
    std::map<std::uint64_t, Holding> holdings_;       // by partition
    std::map<std::uint64_t, PendingNotice> notices_;  // by id
    Time heard_at_;
    bool is_pulling_ = false;
    std::optional<End> ended_;
};

}  // namespace mortar::sim::model
