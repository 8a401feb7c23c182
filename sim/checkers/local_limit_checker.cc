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

    // The limits apply to the leader's files. Those of a follower may hold the same records with more padding.
    std::optional<Seen> find_excess(const Topic& topic, PartitionKey log) {
        const PartitionLog* stored = find_leaders_log(log);
        const Sequence first = scene_.view.freed_through(log).next();
        if (stored == nullptr || stored->end().last < first ||
            !scene_.history.find(log, first.value) || scene_.view.first_unstable(log, first))
            return std::nullopt;
        // The workloads' age limits are far shorter than the time that the cluster gets.
        if (limit_of(topic, "local.retention.ms")) {
            return Seen{fmt::format("{} ({}) keeps sequence {} beyond its age limit", topic.name,
                                    name_of(log), first.value),
                        about(log, first.value)};
        }
        const std::optional<std::uint64_t> limit = limit_of(topic, "local.retention.bytes");
        std::uint64_t bytes = 0;
        for (const SegmentExtent& segment : stored->extents())
            bytes += segment.last >= first ? segment.size_bytes : 0;
        if (!limit || bytes <= *limit + slack_bytes()) return std::nullopt;
        return Seen{fmt::format("the leader keeps {} bytes of {} ({}), with a local limit of {}",
                                bytes, topic.name, name_of(log), *limit),
                    about(log, first.value)};
    }

    const PartitionLog* find_leaders_log(PartitionKey log) const {
        for (BrokerNode* broker : present_brokers(scene_.brokers)) {
            if (broker->is_ready() && broker->broker()->delivery() != nullptr)
                return broker->broker()->partition_log(log);
        }
        return nullptr;
    }

    // The oldest segment, the piece in which the limit falls, and the batch that ends it.
    std::uint64_t slack_bytes() const {
        const std::uint64_t segment_bytes = scene_.params["segment_max_bytes"];
        return segment_bytes + std::min<std::uint64_t>(segment_bytes, 64u << 10) + (16u << 10);
    }
};

}  // namespace

std::unique_ptr<StoreChecker> make_local_limit_checker(const StoreScene& scene) {
    return std::make_unique<DisksShrink>(scene);
}

}  // namespace mortar::sim
