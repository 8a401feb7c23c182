// 50: what a policy or a purge names is removed. The positions advance, the files leave every disk, and a size limit takes
// no more than it must. Whoever knows that the cluster has had its time asks for the verdict.
#pragma once

#include "sim/base/broker_node.h"
#include "sim/base/kafka_checker.h"

namespace mortar::sim {

class RemovalChecker final : public KafkaChecker {
  public:
    // What is known of a topic besides its policy. The lists are by partition, or empty.
    struct Expectation {
        std::string topic;
        std::vector<Sequence> purged = {};
        bool purge_drops = false;
        std::vector<Sequence> settled = {};  // by a group that may be gone
    };

    RemovalChecker(const std::vector<std::unique_ptr<BrokerNode>>& brokers, const WorldView& world,
                   const Params& params, Violations& violations)
        : KafkaChecker(50, violations),
          brokers_(brokers),
          world_(world),
          segment_max_bytes_(params["segment_max_bytes"]) {}

    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_admin(const AdminRequest& admin) override;
    void on_idle() override;
    void on_commit_sent(std::uint64_t tick, const KafkaOffset& offset) override;
    void on_commit_answered(KafkaTicks ticks, const KafkaOffset& offset, std::int32_t,
                            kafka_wire::Code error) override;
    void on_offset_fetched(KafkaTicks, const KafkaOffset& offset) override { commits_of(offset); }

    // What is yet to be removed; nothing if all is done. Without an expectation, in any topic.
    std::optional<Seen> find_left(const Expectation* expected = nullptr) const;
    void judge_removed(const Expectation* expected = nullptr);

  private:
    struct Sample {
        RetentionPolicy policy;
        std::uint64_t removed = 0;
        std::uint64_t size_bytes = 0;
    };
    // How far the groups let a partition go.
    struct Released {
        std::uint64_t settled = 0;  // without expiry
        std::uint64_t to_limit = UINT64_MAX;
        std::uint64_t to_purge = UINT64_MAX;
    };

    struct Commit {
        std::int64_t offset = 0;
        std::uint64_t answered_at = UINT64_MAX;
    };
    // Those of a Kafka group in one partition that may be in effect, by the tick of the request.
    using Commits = std::map<std::uint64_t, Commit>;

    Commits& commits_of(const KafkaOffset& offset);
    std::uint64_t released_by_kafka(const std::string& topic, PartitionIndex partition) const;
    BrokerNode* leader() const;
    static Released released(const Topic& topic, std::size_t partition,
                             const std::vector<GroupView>& groups, const Expectation& expected);
    std::optional<Seen> find_in_catalog(Broker& leading, const Topic& topic,
                                        const std::vector<GroupView>& groups,
                                        const Expectation& expected) const;
    std::uint64_t limited_bytes(const Topic& topic, std::uint64_t file_bytes) const;
    std::optional<Seen> find_on_disk(BrokerNode& broker, PartitionKey log, Sequence trimmed,
                                     Sequence end) const;

    const std::vector<std::unique_ptr<BrokerNode>>& brokers_;
    const WorldView& world_;
    std::uint64_t segment_max_bytes_;
    std::map<PartitionKey, std::map<Sequence, std::size_t>> payload_bytes_;
    std::set<std::string> not_by_size_;  // topics that may lose messages for another reason
    // By topic, group and partition.
    std::map<std::string, std::map<std::string, std::map<std::int32_t, Commits>>> commits_;
    LeaderEpoch sampled_epoch_;
    std::map<TopicId, Sample> samples_;
};

}  // namespace mortar::sim
