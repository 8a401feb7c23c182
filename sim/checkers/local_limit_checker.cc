// 155: on a calm cluster, what exceeds a topic's local limits moves to the store, whatever its groups still need. Checker 50
// verifies that every disk then gives up those segments.
#include <fmt/format.h>

#include <charconv>

#include "sim/checkers/store_checker.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

class DisksShrink final : public StoreChecker {
  public:
    explicit DisksShrink(const StoreScene& scene) : StoreChecker(155, scene) {}

    std::optional<Seen> find_left(const Catalog& catalog) override {
        for (const auto& [topic_id, topic] : catalog.topics()) {
            if (setting_of(topic, "remote.storage.enable") != "true" ||
                setting_of(topic, "remote.log.copy.disable") == "true")
                continue;
            for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
                if (auto left = find_excess(topic, {topic_id, PartitionIndex(i)})) return left;
            }
        }
        return std::nullopt;
    }

  private:
    const char* goal() const override { return "the disks keep no more than the local limits"; }

    static std::string setting_of(const Topic& topic, const char* name) {
        const auto found = topic.settings.find(name);
        return found == topic.settings.end() ? "" : found->second;
    }
    // Nothing for a negative value.
    static std::optional<std::uint64_t> limit_of(const Topic& topic, const char* name) {
        const std::string text = setting_of(topic, name);
        std::uint64_t limit = 0;
        const auto parsed = std::from_chars(text.data(), text.data() + text.size(), limit);
        return parsed.ec == std::errc() ? std::optional(limit) : std::nullopt;
    }

    std::optional<Seen> find_excess(const Topic& topic, PartitionKey log) {
        const Sequence first = scene_.view.freed_through(log).next();
        if (!scene_.history.find(log, first.value) || scene_.view.first_unstable(log, first))
            return std::nullopt;
        // The workloads' age limits are far shorter than the time that the cluster gets.
        if (limit_of(topic, "local.retention.ms")) {
            return Seen{fmt::format("{} ({}) keeps sequence {} beyond its age limit", topic.name,
                                    name_of(log), first.value),
                        about(log, first.value)};
        }
        const std::optional<std::uint64_t> limit = limit_of(topic, "local.retention.bytes");
        for (BrokerNode* broker : present_brokers(scene_.brokers)) {
            // The limit applies to the leader's files. Those of a follower may hold the same records with more padding.
            if (!limit || !broker->is_ready() || !broker->broker()->office_held()) continue;
            const std::uint64_t bytes = bytes_from(*broker, log, first);
            if (bytes <= *limit + slack_bytes()) continue;
            return Seen{fmt::format("{} keeps {} bytes of {} ({}), with a local limit of {}",
                                    broker->name(), bytes, topic.name, name_of(log), *limit),
                        about(log, first.value)};
        }
        return std::nullopt;
    }

    // The oldest segment, the piece in which the limit falls, and the batch that ends it.
    std::uint64_t slack_bytes() const {
        const std::uint64_t segment_bytes = scene_.params["segment_max_bytes"];
        return segment_bytes + std::min<std::uint64_t>(segment_bytes, 64u << 10) + (16u << 10);
    }

    static std::uint64_t bytes_from(BrokerNode& broker, PartitionKey log, Sequence first) {
        const PartitionLog* stored = broker.broker()->partition_log(log);
        std::uint64_t bytes = 0;
        if (stored == nullptr) return bytes;
        for (const SegmentExtent& segment : stored->extents())
            bytes += segment.last >= first ? segment.size_bytes : 0;
        return bytes;
    }
};

}  // namespace

std::unique_ptr<StoreChecker> make_local_limit_checker(const StoreScene& scene) {
    return std::make_unique<DisksShrink>(scene);
}

}  // namespace mortar::sim
