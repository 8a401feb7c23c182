// 42: a broker removes a file only after what replaces it is durable.
#include <fmt/format.h>

#include <cstdlib>

#include "sim/checkers/disk_checkers.h"
#include "sim/image/journal_view.h"

namespace mortar::sim {
namespace {

class FilesInOrder final : public DiskChecker {
  public:
    FilesInOrder(const WorldView& world, Violations& violations)
        : DiskChecker(42, violations), world_(world) {}

    void on_disk_replaced(std::size_t broker) override { disks_.erase(broker); }
    void on_log_removed(std::size_t broker, PartitionKey log) override {
        disks_[broker].removed.insert(log);
    }
    void on_pub_ok(const PubRequest& request, const wire::PubResult&) override {
        logs_.insert(request.asked);
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        const bool is_reuse = done.op == DiskOp::RENAME && done.path.ends_with(".jnl");
        if (done.op != DiskOp::REMOVE && !is_reuse) return;
        const std::string path(done.path);
        if (path.ends_with(".seg")) on_segment_removed(broker, path);
        if (path.ends_with(".jnl") && done.fiber == "journal.clean") on_journal_freed(broker, path);
    }

  private:
    static constexpr std::size_t LOGS_PER_LOOK = 64;
    struct BrokerDisk {
        std::size_t look_count = 0;
        std::set<PartitionKey> removed;
        std::map<PartitionKey, LogFollower> readers;
    };

    void on_segment_removed(BrokerNode& broker, const std::string& path) {
        const std::string directory = path.substr(0, path.rfind('/'));
        const std::optional<PartitionKey> log = log_of_folder(directory);
        if (!log || directory.ends_with(".tmp") || !broker.is_ready() || broker.has_deleted(*log))
            return;
        if (world_.corruptions.affects(broker.index(), *log)) return;
        const SeenEnd start = read_start_file(broker.durable_image(), directory + "/start.mqs");
        expect(base_of_segment(path).value_or(0) <= start.sequence, broker, path,
               "T3: the start file is durable before a segment is removed");
    }

    void on_journal_freed(BrokerNode& broker, const std::string& path) {
        const Image image = broker.durable_image();
        if (world_.corruptions.has_file(broker.index(), "journal/manifest") &&
            has_corrupt_manifest(image))
            return;
        const ByteVector manifest = read_checked_file(image, "journal/manifest");
        expect(std::strtoull(&path[path.rfind('/') + 1], nullptr, 10) < ByteReader(manifest).u64(),
               broker, path, "J1: a durable manifest frees a journal file before it is removed");
        if (!broker.is_ready()) return;
        BrokerDisk& disk = disks_[broker.index()];
        // Each log costs a read of the manifest, so many logs take turns.
        const std::size_t stride = 1 + logs_.size() / LOGS_PER_LOOK;
        std::size_t turn = ++disk.look_count;
        for (const PartitionKey log : logs_) {
            if (turn++ % stride != 0) continue;
            if (disk.removed.contains(log) || broker.has_deleted(log) ||
                world_.corruptions.affects(broker.index(), log))
                continue;
            const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
            const std::uint64_t claimed = manifested_through(image, log).value;
            if (claimed <= read_start_file(image, directory + "/start.mqs").sequence) continue;
            LogFollower& reader = disk.readers.try_emplace(log, directory).first->second;
            (void)reader.forget_changed(image);
            (void)reader.advance(image);
            expect(reader.records().contains(claimed), broker, directory,
                   "J1: a freed journal file takes no synced record along");
        }
    }

    void expect(bool is_kept, BrokerNode& broker, std::string_view path, const char* promise) {
        judge(is_kept, promise, [&] { return Seen{fmt::format("{}: {}", broker.name(), path)}; });
    }

    const WorldView& world_;
    std::map<std::size_t, BrokerDisk> disks_;
    std::set<PartitionKey> logs_;
};

}  // namespace

std::unique_ptr<DiskChecker> make_order_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<FilesInOrder>(world, violations);
}

}  // namespace mortar::sim
