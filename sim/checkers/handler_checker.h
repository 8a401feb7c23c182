// handler_checker: 26, what the applications' handlers see. The other checkers judge the wire; this one includes the client library.
// Under any fault: while a member owns a partition, it sees every message that is first delivered to it once and in order,
// apart from those that it NACKed.
// Until something fails in a group: its handlers together see each message once, in partition order, and one at a time.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "core/client/consumer.h"
#include "sim/base/checker.h"

namespace mortar::sim {

class HandlerChecker final : public Checker {
  public:
    // Identifies one client::Consumer object.
    using ConsumerId = std::uint64_t;

    // has_faults: the run injects faults, so any member may fail unnoticed.
    HandlerChecker(Violations& violations, bool has_faults)
        : Checker(26, violations), has_faults_(has_faults) {}

    void on_handler_started(const std::string& group, ConsumerId consumer,
                            const client::Message& message);
    void on_ack(const std::string& group, ConsumerId consumer, const client::Message& message);
    void on_nack(const std::string& group, ConsumerId consumer, const client::Message& message);
    // A member is about to die or hang.
    void on_member_fails(const std::string& group) { failed_groups_.insert(group); }
    void on_broker_down() override { has_faults_ = true; }

    // Retention may then take messages out of the order.
    void allow_expiry() { may_expire_ = true; }

  private:
    bool follows(Sequence next, Sequence seen) const {
        return may_expire_ ? seen >= next : seen == next;
    }
    struct GroupProgress {
        Sequence last;
        bool is_in_handler = false;
    };
    // What one consumer did in one partition.
    struct ConsumerProgress {
        std::pair<std::uint64_t, OwnershipEpoch>
            ownership;                  // the session, and the ownership_epoch in it
        std::optional<Sequence> first;  // the first message with attempt 1 in this ownership
        Sequence next;
        std::set<Sequence> acked;  // the library does not show these again, in any ownership
        std::set<Sequence> nacked;
    };

    void check_consumer(const std::string& group, ConsumerId consumer,
                        const client::Message& message);
    void check_group(const std::string& group, const client::Message& message);

    bool may_expire_ = false;
    bool has_faults_;
    std::optional<std::uint64_t> leader_epoch_;
    std::set<std::string> failed_groups_;
    std::map<std::pair<std::string, PartitionIndex>, GroupProgress> groups_;
    std::map<std::pair<ConsumerId, PartitionIndex>, ConsumerProgress> consumers_;
};

}  // namespace mortar::sim
