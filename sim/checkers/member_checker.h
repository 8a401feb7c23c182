// 130: the members change by one voter at a time and by one change at a time, a learner votes only after it has caught up, and a removed
// id never returns. When a change is reported as done, the remaining voters hold all that was acknowledged.
// Checker 22 judges the elections that carry out the steps.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

inline constexpr int MEMBER_CHECKER = 130;

class MemberChecker : public Checker {
  public:
    MemberChecker(Violations& violations, const WorldView& world)
        : Checker(MEMBER_CHECKER, violations), world_(world) {}

    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_kafka_record_ok(const PubRequest& record, const wire::PubResult& result) override {
        on_pub_ok(record, result);
    }
    void on_topic_delete_sent(TopicId topic_id) override { deleted_.insert(topic_id); }
    void on_peer_frame(const PeerFrameSent& frame) override;
    void on_idle() override;
    // The operator has been told that the removed nodes may be destroyed.
    void on_change_done(const ClusterMembership& membership);

  private:
    void judge_step(const VoterHistory::Epoch& before, const VoterHistory::Epoch& after);

    const WorldView& world_;
    LeaderEpoch judged_;  // the last established epoch that was compared with the one before it
    std::map<PartitionKey, Sequence> acknowledged_;
    std::set<TopicId> deleted_;
};

}  // namespace mortar::sim
