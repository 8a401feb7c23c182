// ImportChecker: 120, for one mirror. Each offset holds the source's record or nothing, and is acknowledged only when a majority has
// synced it. Nothing else writes to a mirror or removes from it, no import follows its promotion, and no group is ahead of it.
#pragma once

#include "core/client/consumer.h"
#include "sim/base/import_source.h"
#include "sim/checkers/synced_copies.h"

namespace mortar::sim {

class ImportChecker final : public Checker {
  public:
    // The value of what producers send to the topic.
    static constexpr std::string_view OWN_VALUE = "written here";

    ImportChecker(Violations& violations, const WorldView& world, Rng rng)
        : Checker(120, violations), world_(world), source_(rng), logs_(world.durable) {}

    ImportSource& source() { return source_; }
    // All that a reader found in a partition, from `start` to the end.
    void on_read(PartitionKey key, std::uint64_t start, std::span<const client::Message> messages);
    void expect_equal(const char* promise, std::uint64_t found, std::uint64_t expected);

    void on_admin(const AdminRequest& admin) override;
    void on_admin_ok(const AdminRequest& admin, ByteSpan result) override;
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_trim_committed(const std::string& topic, PartitionKey key, Sequence through) override;
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>& as_found) override;
    void on_topic_delete_sent(TopicId topic_id) override;
    void on_broker_down() override { logs_.doubt_all(); }
    void on_disk_replaced(std::size_t) override { logs_.doubt_all(); }
    void on_log_rewritten(std::size_t broker, PartitionKey key) override {
        logs_.doubt(broker, key);
    }

  private:
    struct Progress {
        std::uint64_t sent_end = 0;
        std::uint64_t acknowledged_end = 0;
        std::uint64_t removable_end = 0;
        std::uint64_t promoted_end = UINT64_MAX;
    };

    bool is_watched(PartitionKey key) const { return world_.imported.contains(key.topic_id); }
    void allow_removal(std::span<const std::uint64_t> ends);
    void on_acknowledged(PartitionKey key, std::uint64_t end);
    void judge_imported(PartitionKey key, std::uint64_t offset, std::uint64_t digest);
    void expect(bool holds, const char* promise, PartitionKey key, std::uint64_t offset);

    const WorldView& world_;
    ImportSource source_;
    DurableLogs logs_;
    SyncedCopies synced_{world_, logs_};
    std::array<Progress, ImportSource::PARTITION_COUNT> progress_;
    bool is_promotion_sent_ = false;
    bool is_deletion_sent_ = false;
};

}  // namespace mortar::sim
