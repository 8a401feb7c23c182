// delivery_tap: observes the delivery code of one broker, over all its lives, and runs the models of each term in which it leads.
// Shape: TermModel judges exclusive groups. It sets a group aside for QueueModel once that is shared, has settings or may meet delays.
// Owns:  the models of the present term. It must outlive the broker's connections.
#pragma once

#include <map>
#include <memory>

#include "core/group/observer.h"
#include "io-sim/node.h"
#include "sim/base/broker_node.h"
#include "sim/model/queue_model.h"
#include "sim/model/term_model.h"
#include "sim/observe/durable_ledger.h"
#include "sim/observe/queue_judge.h"

namespace mortar::sim {

class DeliveryTap final : public DeliveryObserver, private model::QueueHost {
  public:
    // For all brokers of a run.
    struct Shared {
        model::Settings settings;
        model::History history;
        DurableLedger ledger;
        std::function<void(const char* rule, Seen seen)> on_violation;
        WorldView& world;
        QueueJudge& queues;
        // They may turn any group into a work queue at any time, so QueueModel follows all groups from their start.
        bool has_outside_clients = false;
    };
    DeliveryTap(BrokerNode& broker, Shared& shared)
        : broker_(broker), node_(broker.node()), shared_(shared) {}
    virtual ~DeliveryTap() = default;
    DeliveryTap(const DeliveryTap&) = delete;
    DeliveryTap& operator=(const DeliveryTap&) = delete;

    // Null unless the broker leads, and after a violation.
    model::TermModel* term();
    model::QueueModel* queues() { return term() == nullptr ? nullptr : queues_.get(); }
    std::uint64_t check_count() const;

  private:
    void on_term_started(LeaderEpoch leader_epoch, PartitionTable& partitions) override;
    void on_term_loaded() override;
    void on_term_ended() override;
    void on_group_opened(const ConsumerGroup& group) override;
    void on_cursor_restored(LedgerKey key, const Cursor& cursor) override;
    void on_group_deleted(GroupId group_id, bool is_topic_deleted) override;
    void on_proposal_started() override;
    void on_proposal_ended(bool has_failed) override;
    void on_expelled(MemberId member_id) override;
    void on_request(const Outbox& outbox, std::uint64_t slot, const Request& request) override;
    void on_other_frame(const Outbox& outbox) override;
    void on_session_closed(const Outbox& outbox, bool is_brokers_doing) override;
    void on_read_started(MemberId member_id) override;
    void on_paced(MemberId member_id, Duration pause) override;
    void on_read_ended(MemberId member_id, PartitionIndex partition,
                       const RecordBatch* batch) override;
    void on_deliveries_ended(LedgerKey key, const std::vector<Sequence>& failed,
                             const std::vector<Sequence>& returned) override;
    void on_appended(const LedgerEvent& event, std::uint64_t mark) override;
    void on_committed(std::uint64_t mark) override;
    void on_move_started(LedgerKey key, Sequence sequence) override;
    void on_move_postponed(LedgerKey key, Sequence sequence) override;
    void on_response(const Outbox& outbox, std::uint64_t slot, ByteSpan frame) override;
    void on_push(const Outbox& outbox, ByteSpan frame, ByteSpan value) override;
    void on_detached(const Outbox& outbox) override;

    // queue_tap.cc
    void on_group_configured(const ConsumerGroup& group) override;
    void on_deferred(LedgerKey key, Sequence sequence, std::uint64_t due_unix_ms) override;
    void on_worker_added(LedgerKey key, std::uint16_t holder,
                         const PartitionOwner& worker) override;
    void on_worker_leaving(LedgerKey key, std::uint16_t holder, bool is_clean) override;
    void on_prefetch_limit(MemberId member_id, std::uint32_t count) override;
    void on_range_leased(const LedgerEvent& event, std::uint16_t holder) override;
    void on_range_answered(LedgerKey key, std::uint16_t holder, Sequence first, std::uint32_t count,
                           bool is_renewal) override;
    std::uint64_t wall_unix_ms() const override { return node_.clock().wall_unix_ms(); }
    std::optional<std::uint64_t> due_time(const model::Place& message) const override;
    bool was_sent(model::ShareAnswer answer, const model::Place& message) const override {
        return shared_.queues.was_sent(answer, partition_key_of(message.topic, message.partition),
                                       message.sequence);
    }
    bool has_uncommitted_message(const model::Place& first, std::uint64_t count) const override;
    bool is_store_late(const model::Place& partition) const override;
    bool is_cache_contended() const override;
    bool can_read_index(const model::Place& partition) const override;
    void on_queue_check(model::QueueRule rule) override { shared_.queues.count(rule); }
    void on_queue_violation(model::QueueRule rule, const char* promise, const model::Place& place,
                            const std::string& seen) override;
    void open_queue(const ConsumerGroup& group);
    model::QueuePolicy queue_policy_of(const ConsumerGroup& group) const;
    void set_aside(std::uint64_t group);
    bool is_set_aside(std::uint64_t group) const {
        return shared_.history.set_aside.contains(group);
    }
    model::QueuePartition* queue_partition(LedgerKey key);

    model::Time now() const override { return node_.clock().now().ns; }
    model::Time awake_for() const override;
    std::optional<std::uint64_t> readable_end(std::uint64_t topic,
                                              std::uint64_t partition) const override;
    std::optional<std::uint64_t> log_end(std::uint64_t topic,
                                         std::uint64_t partition) const override;
    std::uint64_t trimmed_through(std::uint64_t topic, std::uint64_t partition) const override;
    bool has_message(const model::Place& first, std::uint64_t count) const override;
    bool is_compacted(const model::Place& place) const override;
    bool is_cold(const model::Place& place) const override {
        return place.sequence <=
               shared_.world.local_after(partition_key_of(place.topic, place.partition)).value;
    }
    bool has_met_lost_object() const override {
        return broker_.broker()->cold_status().fault_count > 0;
    }
    bool is_told_to_stop() const override { return broker_.stopping; }
    bool is_stopping() const override { return broker_.stopping || !broker_.is_ready(); }
    bool has_just_revoked() const override;
    bool has_just_changed_members() const override;
    std::uint64_t written_bytes(model::Connection connection) const override;
    std::uint64_t queued_bytes(model::Connection connection) const override;
    bool is_durable(const model::LedgerEntry& entry) override;
    void on_violation(const char* rule, const model::Place& place,
                      const std::string& seen) override;

    // Nothing unless it has sent a consumer's request in the present term.
    std::optional<model::Connection> connection_of(const Outbox& outbox);
    // These two are null for a group that is set aside.
    model::TermModel* term_of(MemberId member_id);
    model::PartitionModel* partition_model(LedgerKey key);
    Seen describe(const model::Place& place, const std::string& seen) const;
    static PartitionKey partition_key_of(std::uint64_t topic, std::uint64_t partition);
    const Partition* intact_log(std::uint64_t topic, std::uint64_t partition) const;

    BrokerNode& broker_;
    SimNode& node_;
    Shared& shared_;
    std::unique_ptr<model::TermModel> term_;
    std::unique_ptr<model::QueueModel> queues_;
    std::uint64_t term_life_ = 0;
    PartitionTable* partitions_ = nullptr;
    std::map<model::Connection, const Outbox*> outboxes_;
    model::Connection last_connection_ = 0;
    std::uint64_t earlier_check_count_ = 0;
    std::uint64_t revocation_count_ = 0;  // as of the last request of a consumer
};

}  // namespace mortar::sim
