// 130: the members change by one voter at a time and by one change at a time, a learner votes only after it has caught up, and a removed
// id never returns. When a change is reported as done, the remaining voters hold all that was acknowledged.
// A step needs every log on a majority of both sets of voters. Only voters stand and lead, and all nodes of an epoch name its members.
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
    void judge_candidate(std::size_t broker, LeaderEpoch leader_epoch);
    void judge_install(const PeerFrameSent& frame, const peer::Install& install);
    void judge_named(std::size_t broker, LeaderEpoch leader_epoch,
                     const std::optional<ClusterMembership>& named);
    void judge_saved(std::size_t broker, LeaderEpoch leader_epoch);
    void judge_step(const VoterHistory::Epoch& before, const VoterHistory::Epoch& after);

    const WorldView& world_;
    LeaderEpoch judged_;  // the last established epoch that was compared with the one before it
    std::map<PartitionKey, Sequence> acknowledged_;
    std::set<TopicId> deleted_;
};

}  // namespace mortar::sim
