// 46: a metadata snapshot restores the catalog from which it was made. It is read back as soon as it is written, because a field that
// it drops would otherwise show only if its broker restarts, leads, and uses that field before a mutation sets it again.
#include <fmt/format.h>

#include <ranges>

#include "core/meta/metadata_format.h"
#include "io-sim/sim_cpu.h"
#include "sim/checkers/disk_checkers.h"

namespace mortar::sim {
namespace {

// Null if there is none.
const char* find_lost_part(const Catalog& live, const Catalog& restored) {
    const auto has_same_keys = [](const auto& one, const auto& other) {
        return std::ranges::equal(std::views::keys(one), std::views::keys(other));
    };
    const std::pair<const char*, bool> parts[] = {
        {"topics", live.topics() == restored.topics()},
        {"groups", live.groups() == restored.groups()},
        {"next topic id", live.next_topic_id() == restored.next_topic_id()},
        {"internal topics", live.index_topics() == restored.index_topics() &&
                                live.kafka_offsets_topic() == restored.kafka_offsets_topic()},
        {"settings of Kafka groups",
         live.kafka_group_settings() == restored.kafka_group_settings()},
        {"state of the object store",
         live.store() == restored.store() && live.tier_clock_ms() == restored.tier_clock_ms()},
        {"ledger generations", live.ledger() == restored.ledger()},
        {"tokens", has_same_keys(live.tokens().all(), restored.tokens().all()) &&
                       live.tokens().revocation_count() == restored.tokens().revocation_count()},
        {"users", has_same_keys(live.users().all(), restored.users().all())},
        {"ACLs", live.acls().all() == restored.acls().all()},
        {"running backups", live.running_backups() == restored.running_backups()},
        {"storage format", live.format() == restored.format()}};
    for (const auto& [name, is_equal] : parts) {
        if (!is_equal) return name;
    }
    return nullptr;
}

class SnapshotsTrue final : public DiskChecker {
  public:
    explicit SnapshotsTrue(Violations& violations) : DiskChecker(46, violations) {}

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (done.op != DiskOp::RENAME || done.path != "metadata/snapshot.tmp" || !broker.is_ready())
            return;
        const WorkScope unmetered(nullptr);
        const std::string path(done.to_path);
        const Catalog& live = broker.broker()->catalog();
        // The catalog may have gone on during the write, or the snapshot may be a peer's.
        if (!path.ends_with(metadata_snapshot_name(live.last_mutation(), live.last_leader_epoch())))
            return;
        const Result<Catalog> restored =
            parse_metadata_snapshot(broker.cached_image().read(path, 0, UINT32_MAX), path);
        if (!restored.ok()) return;  // checker 24 reports that, unless a fault has caused it
        const char* lost = find_lost_part(live, *restored);
        judge(lost == nullptr, "a snapshot restores the catalog from which it was made", [&] {
            return Seen{fmt::format("{} of {} differs in its {}", path, broker.name(), lost)};
        });
    }
};

}  // namespace

std::unique_ptr<DiskChecker> make_snapshot_checker(Violations& violations) {
    return std::make_unique<SnapshotsTrue>(violations);
}

}  // namespace mortar::sim
