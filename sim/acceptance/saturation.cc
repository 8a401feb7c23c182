#include "sim/acceptance/saturation.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/metered_disk.h"
#include "sim/acceptance/saturating_clients.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"

namespace mortar::sim {
namespace {

// The values of the parameter.
enum class Bottleneck : std::uint8_t { LINKS = 1, DISKS, DISTANCE, PARTITIONS, PRODUCERS, GROUPS };

struct SaturationPlan {
    SaturatingLoad load;
    std::uint16_t partition_count = 1;
    std::uint64_t max_bytes = 0;
    PathFault link;
    DiskSpeed disk;
};

SaturationPlan draw_saturation(Bottleneck bottleneck, Rng& rng) {
    const auto from_to = [&rng](std::int64_t low, std::int64_t high) {
        return low +
               static_cast<std::int64_t>(rng.below(static_cast<std::uint64_t>(high - low + 1)));
    };
    SaturationPlan plan;
    plan.load = {1 + rng.below(2), 0, 4000};
    plan.partition_count = static_cast<std::uint16_t>(from_to(1, 2));
    plan.max_bytes = (128u << 10) << rng.below(3);
    plan.link = {.latency = milliseconds(from_to(1, 10)), .bytes_per_ms = from_to(150, 300)};
    plan.disk.sync = milliseconds(from_to(1, 5));
    // What the producers have in flight takes the link so long.
    std::int64_t queue_ms = from_to(200, 900);
    switch (bottleneck) {
        case Bottleneck::LINKS:
            break;
        case Bottleneck::DISKS:
            plan.disk.sync_bytes_per_ms = plan.link.bytes_per_ms * 3;
            queue_ms /= 4;
            break;
        case Bottleneck::DISTANCE:
            plan.link.latency = milliseconds(from_to(25, 75));
            break;
        case Bottleneck::PARTITIONS:
            plan.partition_count = static_cast<std::uint16_t>(from_to(33, 48));
            plan.link.bytes_per_ms *= 3;
            plan.load.value_bytes *= 3;
            break;
        case Bottleneck::PRODUCERS:
            plan.load = {32 + rng.below(32), 0, 60};
            plan.partition_count = 1;
            plan.max_bytes = 128u << 10;
            plan.link = {.latency = milliseconds(50), .bytes_per_ms = 50};
            plan.disk.sync = milliseconds(20);
            queue_ms = 0;
            break;
        case Bottleneck::GROUPS:
            plan.load.group_count = 4 + rng.below(9);
            queue_ms /= 4;  // their acknowledgements queue too, and hold messages meanwhile
            break;
    }
    plan.load.in_flight_count = 1 + static_cast<std::size_t>(queue_ms * plan.link.bytes_per_ms) /
                                        plan.load.value_bytes / plan.load.producer_count;
    return plan;
}

class Saturation {
  public:
    Saturation(Site& site, Bottleneck bottleneck)
        : site_(site),
          cluster_(site.cluster()),
          plan_(draw_saturation(bottleneck, cluster_.rng())),
          client_(cluster_) {}

    // The formula counts seconds, so retention has its real interval. The journal must not hide the topic's bytes.
    static void configure(BrokerOptions& options) {
        options.retention_interval = BrokerOptions().retention_interval;
        options.config.segment_max_bytes = 4 * SMALL_BYTES;
        options.journal.file_bytes = JOURNAL_FILE_BYTES;
        options.flow.in_flight_bytes =
            std::max<std::uint64_t>(options.flow.in_flight_bytes, 128u << 10);
    }

    Result<void> run() {
        log_ = MORTAR_TRY(client_.create_topic(TOPIC, plan_.partition_count));
        MORTAR_TRY(client_.set_policy(TOPIC, {.max_bytes = plan_.max_bytes}));
        const PartitionKey other = MORTAR_TRY(client_.create_topic("purged"));
        MORTAR_TRY(client_.publish(other, 2, SMALL_BYTES));
        SaturatingClients clients(cluster_, TOPIC, plan_.load);
        // A group holds its messages until its member has joined.
        MORTAR_TRY(clients.join_groups());
        slow_down();
        clients.start_producers();
        MORTAR_TRY(watch_load(clients, seconds(5)));
        if (cluster_.rng().one_in(3)) return survive_faults(clients);
        MORTAR_TRY(client_.purge("purged"));
        MORTAR_TRY(watch_load(clients, seconds(4)));
        for (const auto& broker : cluster_.brokers()) {
            const std::uint64_t kept = MORTAR_TRY(measure(*broker, directory_of(other)));
            MORTAR_TRY(expect_at_most(*broker, "keeps of a purged topic", kept, SMALL_BYTES));
        }
        MORTAR_TRY(clients.finish());
        for (const auto& broker : cluster_.brokers()) {
            const MeteredDisk::Written& written = disks_[broker->index()].written();
            MORTAR_TRY(expect_at_most(*broker, "writes to window files", written.window_file_bytes,
                                      written.segment_bytes));
            MORTAR_TRY(expect_at_most(*broker, "writes to large start files",
                                      written.start_file_bytes, 0));
        }
        if (plan_.load.group_count > 0) return {};
        return plan_.partition_count == 1 ? expect_reported_failure() : Result<void>();
    }

  private:
    static constexpr const char* TOPIC = "saturated";
    // Takes the place of the 64 KiB in docs/retention.md.
    static constexpr std::uint64_t SMALL_BYTES = 16u << 10;
    static constexpr std::uint64_t JOURNAL_FILE_BYTES = 256u << 10;

    static std::string directory_of(PartitionKey log) {
        return fmt::format("topics/{}", log.topic_id.value);
    }

    void slow_down() {
        cluster_.tell(fmt::format(
            "{} producers with {} messages in flight, {} groups, {} partitions, links of {} kB/s "
            "and {} ms",
            plan_.load.producer_count, plan_.load.in_flight_count, plan_.load.group_count,
            plan_.partition_count, plan_.link.bytes_per_ms, plan_.link.latency.to_ms()));
        const DrillCluster::Brokers& brokers = cluster_.brokers();
        for (std::size_t i = 0; i < brokers.size(); ++i) {
            cluster_.break_link(*brokers[i], *brokers[(i + 1) % brokers.size()], plan_.link);
            disks_.emplace_back(site_, *brokers[i], plan_.disk, directory_of(log_) + "/",
                                SMALL_BYTES);
        }
    }

    // The disk formula does not hold meanwhile, but no client may fail, and no message may be lost or doubled.
    Result<void> survive_faults(SaturatingClients& clients) {
        Rng& rng = cluster_.rng();
        for (int i = 0; i < 2; ++i) {
            BrokerNode& leader = *MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN));
            BrokerNode& victim = rng.one_in(2) ? leader : cluster_.draw_other(leader);
            const Duration outage = milliseconds(rng.between(100, 2'000));
            if (rng.one_in(2)) {
                cluster_.kill(victim);
            } else if (rng.one_in(2)) {
                cluster_.tell(victim.name() + " is paused");
                victim.node().pause(outage);
            } else {
                cluster_.tell("the disk of " + victim.name() + " stalls");
                victim.node().disk().faults().stalled_until = cluster_.world().now() + outage;
            }
            cluster_.wait(outage);
            if (!victim.node().alive()) cluster_.start(victim);
            const std::uint64_t progress = clients.least_progress();
            MORTAR_TRY(cluster_.await("clients go on after a fault", HEALED_SERVICE_WITHIN,
                                      [&] { return clients.least_progress() > progress; }));
        }
        return clients.finish();
    }

    Result<void> watch_load(const SaturatingClients& clients, Duration duration) {
        const std::uint64_t progress = clients.least_progress();
        for (const MonoTime end = cluster_.world().now() + duration;
             cluster_.world().now() < end;) {
            cluster_.wait(milliseconds(300));
            for (const auto& broker : cluster_.brokers())
                MORTAR_TRY(expect_within_formula(*broker));
        }
        return cluster_.expect(Got(clients.least_progress()) > progress,
                               "no producer or group starves");
    }

    // What is published counts with its padding, which is a large part of such small batches.
    Result<void> expect_within_formula(BrokerNode& broker) {
        const std::uint64_t topic = MORTAR_TRY(measure(broker, directory_of(log_)));
        const std::uint64_t bound = plan_.max_bytes * 5 / 4 + SMALL_BYTES * plan_.partition_count +
                                    disks_[broker.index()].written().peak_segment_bytes;
        MORTAR_TRY(expect_at_most(broker, "keeps of a topic with a size limit", topic, bound));
        const NodeStatus status = broker.broker()->node_status();
        return cluster_.expect(!status.is_trim_overdue, "load alone makes no trim overdue");
    }

    Result<void> expect_reported_failure() {
        BrokerNode& broker =
            *cluster_.brokers().at(cluster_.rng().below(cluster_.brokers().size()));
        DiskFaults& faults = broker.node().disk().faults();
        faults.fails = [](const DiskOperation& operation) {
            return operation.path.ends_with(".mqs.tmp");
        };
        MORTAR_TRY(client_.set_policy(TOPIC, {.max_bytes = 1}));
        const auto reports = [&broker](HealthStatus health, std::uint32_t oversized_count) {
            const NodeStatus status = broker.broker()->node_status();
            return status.health == health && status.oversized_topic_count == oversized_count;
        };
        MORTAR_TRY(cluster_.await("a node that cannot trim says so", seconds(25),
                                  [&] { return reports(HealthStatus::SOFT, 1); }));
        faults.fails = nullptr;
        MORTAR_TRY(client_.purge(TOPIC));
        return cluster_.await("it is healthy once it can", seconds(8),
                              [&] { return reports(HealthStatus::HEALTHY, 0); });
    }

    Result<void> expect_at_most(const BrokerNode& broker, const char* what, std::uint64_t bytes,
                                std::uint64_t bound) {
        return cluster_.expect(Got(bytes) <= bound,
                               fmt::format("what {} {} is at most {} bytes, not {}", broker.name(),
                                           what, bound, bytes));
    }

    Result<std::uint64_t> measure(BrokerNode& broker, const std::string& directory) {
        std::uint64_t bytes = 0;
        MORTAR_TRY(cluster_.call(broker.node(), "listing a directory", [&](Fiber& fiber) {
            return add_usage(fiber, broker.node().disk(), directory, bytes);
        }));
        return bytes;
    }

    static Result<void> add_usage(Fiber& fiber, Disk& disk, const std::string& directory,
                                  std::uint64_t& bytes) {
        Result<std::vector<DirEntry>> entries = disk.list(fiber, directory);
        if (entries.is(ErrorCode::NOT_FOUND)) return {};
        for (const DirEntry& entry : MORTAR_TRY(std::move(entries))) {
            if (entry.is_folder)
                MORTAR_TRY(add_usage(fiber, disk, directory + "/" + entry.name, bytes));
            bytes += entry.size_bytes;
        }
        return {};
    }

    Site& site_;
    DrillCluster& cluster_;
    SaturationPlan plan_;
    TestClient client_;
    PartitionKey log_;
    std::deque<MeteredDisk> disks_;  // by broker
};

}  // namespace

Result<std::uint64_t> run_saturation(std::uint64_t number, const DrillScene& scene) {
    MORTAR_SOMETIMES(true, "run: a new cluster is saturated");
    return run_on_quiet_site(scene, [number](Site& site) -> Result<void> {
        for (const auto& broker : site.cluster().brokers())
            broker->configure = Saturation::configure;
        MORTAR_TRY(site.restart_all());
        return std::make_unique<Saturation>(site, static_cast<Bottleneck>(number))->run();
    });
}

}  // namespace mortar::sim
