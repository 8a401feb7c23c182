// 30: retention removes only what the topic's policy names and its groups have let go, and only after that is committed.
#pragma once

#include <unordered_map>
#include <unordered_set>

#include "core/base/retention_policy.h"
#include "io-sim/world.h"
#include "sim/base/kafka_checker.h"

namespace mortar::sim {

inline constexpr int RETENTION_CHECKER = 30;

class RetentionChecker final : public KafkaChecker {
  public:
    RetentionChecker(const WorldView& world, const SimWorld& clock, Violations& violations)
        : KafkaChecker(RETENTION_CHECKER, violations), world_(world), clock_(clock) {}

    void on_admin(const AdminRequest& admin) override;
    void on_admin_ok(const AdminRequest& admin, ByteSpan result) override;
    void on_admin_error(const AdminRequest& admin, ErrorCode code) override;
    void on_catalog(const Catalog& catalog) override;
    void on_replica_views(const std::vector<ReplicaView>& views) override;
    void on_pub(const PubRequest& request) override;
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_batch_sent(const kafka_wire::Batch& batch) override;
    void on_kafka_record_ok(const PubRequest& record, const wire::PubResult& result) override {
        on_pub_ok(record, result);
    }
    void on_msg(const MsgSent& msg) override { on_msg_to_nobody(msg.where, msg.sequence); }
    void on_msg_to_nobody(const GroupPartition& where, Sequence sequence) override;
    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override;
    void on_trim_committed(const std::string& topic, PartitionKey log, Sequence through) override;
    void on_log_trimmed(std::size_t broker, PartitionKey log, Sequence through) override;
    void on_group_view(const GroupView& view) override;

    // Whether a limit or a purge may remove this message even if a Kafka group still needs it. Ask once for each trim.
    bool may_drop(const std::string& topic, PartitionKey key, Sequence sequence);

  private:
    struct Purges {
        std::size_t open_count = 0;  // that may yet take effect
        // A purge trims each log once at most: by log, how many of the open ones have.
        std::map<PartitionKey, std::size_t> used;
        std::optional<MonoTime> ended_at;  // of the last

        void end(MonoTime now);
        bool use(PartitionKey log, MonoTime published_at);
    };
    // Whatever may be in force for a topic.
    struct Asked {
        RetentionPolicy widest;             // with the lowest of the limits
        std::uint64_t partition_bytes = 0;  // the lowest retention.bytes
        bool ever_limits_files = false;     // with a native size limit, which replaces that
        bool ever_drops = false;
        // Turning it off removes the messages that are only in the store.
        bool is_object_storage_off = false;
        bool drops_objects = false;  // it is off in the latest catalog or the one before
        bool ever_limits = false;    // or purges
        bool ever_sets_limit = false;
        std::size_t open_alters = 0;   // that may yet take effect
        std::uint64_t last_alter = 0;  // its id
        Purges purges;
        Purges dropping_purges;  // those of them that remove unsettled messages
    };
    struct OpenRequest {
        AdminRequest admin;
        std::size_t broker = 0;
        std::optional<std::uint64_t> life = {};  // in which that broker was first seen afterwards
    };
    struct Log {
        Sequence trimmed;
        std::unordered_set<std::uint64_t> sent;  // the sequences that any group has got
        std::map<Sequence, MonoTime> published_at;
    };

    // Judges the trims that the brokers have applied by now, before the rules change.
    void catch_up() const { (void)world_.trimmed_through({}); }
    // No broker works on the request any more, but what it has proposed may still be committed.
    void end_request(const AdminRequest& admin, bool is_acknowledged = false);
    void note_sent(PartitionKey log, Sequence sequence);
    MonoTime published_after(PartitionKey key, Sequence sequence);
    bool is_named_by_size(const Asked& asked, PartitionKey key, Sequence sequence) const;
    bool is_named_by_limit(const Asked& asked, PartitionKey key, Sequence sequence);

    const WorldView& world_;
    const SimWorld& clock_;
    std::map<std::string, Asked> asked_;
    std::map<std::uint64_t, OpenRequest> open_;               // by id
    std::unordered_map<std::uint64_t, MonoTime> first_sent_;  // by digest
    std::map<PartitionKey, Log> logs_;
};

}  // namespace mortar::sim
