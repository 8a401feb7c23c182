// Parts of data directories vanish, go back in time and return, also on more nodes than the fault budget allows.
#include <fmt/format.h>

#include <algorithm>

#include "core/log/whole_file.h"
#include "sim/acceptance/acceptance.h"
#include "sim/base/phases.h"

namespace mortar::sim {
namespace {

constexpr const char* PARTS_TOPIC = "parts";
// Several elections could fail or succeed in it.
constexpr Duration MISTAKE_LASTS = seconds(4);

class DirectoryParts {
  public:
    explicit DirectoryParts(Site& site) : site_(site), cluster_(site.cluster()) {}

    Result<void> run() {
        MORTAR_TRY(cluster_.create_topic("bystander"));
        MORTAR_TRY(site_.publish("bystander"));
        log_ = {MORTAR_TRY(cluster_.create_topic(PARTS_TOPIC)), PartitionIndex(0)};
        // The followers of a new cluster convert their directories a moment after the leader.
        cluster_.wait(seconds(1));
        MORTAR_TRY(site_.publish(PARTS_TOPIC));
        MORTAR_TRY(bring_back_removed_records());
        const std::size_t node_count = 2 + cluster_.rng().below(2);
        MORTAR_TRY(make_mistake(draw_part_of_topics(), node_count));
        const std::string parts[] = {"journal", "metadata", "replica", draw_part_of_topics()};
        const std::string& part = parts[cluster_.rng().below(std::size(parts))];
        return make_mistake(part, 1 + cluster_.rng().below(3));
    }

  private:
    using Files = std::map<std::string, ByteVector>;

    // A deposed leader repairs itself without its files, which then return with the records that nobody else had.
    Result<void> bring_back_removed_records() {
        BrokerNode& deposed = *MORTAR_TRY(cluster_.await_healthy());
        const std::vector<PathFaultId> cuts = cluster_.isolate(deposed);
        for (std::uint64_t producer = 1; producer <= 3; ++producer) {
            MORTAR_TRY(cluster_.expect(
                !cluster_.publish_first_of(ProducerId(producer), log_, milliseconds(100)).ok(),
                "an isolated leader acknowledges nothing"));
        }
        MORTAR_TRY(stop(deposed));
        cluster_.heal(cuts);
        MORTAR_TRY(cluster_.await_leader(HEALED_SERVICE_WITHIN));
        for (std::uint64_t count = cluster_.rng().below(5); count > 0; --count)
            MORTAR_TRY(site_.publish(PARTS_TOPIC));

        const std::string part = draw_part_of_topics();
        const Files removed = copy(deposed, part);
        if (cluster_.rng().one_in(2)) {
            MORTAR_TRY(replace(deposed, part, {}));
            if (part == "topics")
                MORTAR_TRY(replace(deposed, "accept-data-loss", {{"accept-data-loss", {}}}));
        }
        cluster_.start(deposed);
        MORTAR_TRY(cluster_.await_healthy());

        MORTAR_TRY(cluster_.rng().one_in(2) ? stop_all() : stop(deposed));
        MORTAR_TRY(replace(deposed, part, removed));
        return expect_service();
    }

    Result<void> make_mistake(const std::string& part, std::size_t node_count) {
        const bool goes_back = cluster_.rng().one_in(2);
        cluster_.tell(fmt::format("{} {} on {} nodes", part, goes_back ? "goes back" : "vanishes",
                                  node_count));
        std::map<std::size_t, Files> other_files;  // by broker
        for (std::size_t i = cluster_.rng().below(3); other_files.size() < node_count; ++i)
            other_files[i % 3];
        if (goes_back) {
            MORTAR_TRY(stop_all());
            for (auto& [index, files] : other_files)
                files = copy(*cluster_.brokers().at(index), part);
            MORTAR_TRY(expect_service());
        }
        newest_topic_ += "-again";
        MORTAR_TRY(cluster_.create_topic(newest_topic_));
        MORTAR_TRY(cluster_.await_healthy());
        const auto swap_files = [&]() -> Result<void> {
            MORTAR_TRY(stop_all());
            for (auto& [index, files] : other_files) {
                BrokerNode& broker = *cluster_.brokers().at(index);
                MORTAR_TRY(replace(broker, part, std::exchange(files, copy(broker, part))));
            }
            return {};
        };
        MORTAR_TRY(swap_files());
        start_all();
        cluster_.wait(MISTAKE_LASTS);
        MORTAR_TRY(expect_no_wrong_data());
        MORTAR_TRY(swap_files());
        return expect_service();
    }

    Result<void> expect_no_wrong_data() {
        BrokerNode* leader = cluster_.leader();
        if (leader == nullptr) return {};
        MORTAR_TRY(cluster_.expect(leader->broker()->topic(newest_topic_).has_value(),
                                   "a leader knows every topic"));
        return cluster_.expect(leader->broker()->node_status().unserved_partition_count > 0 ||
                                   site_.holds_acknowledged(*leader),
                               "no partition is served without its acknowledged messages");
    }

    Result<void> expect_service() {
        start_all();
        MORTAR_TRY(cluster_.await_healthy());
        MORTAR_TRY(site_.publish(PARTS_TOPIC));
        MORTAR_TRY(cluster_.await_healthy());
        for (const auto& broker : cluster_.brokers())
            MORTAR_TRY(cluster_.expect(site_.holds_acknowledged(*broker),
                                       "a healthy node has every acknowledged message"));
        return {};
    }

    std::string draw_part_of_topics() {
        const std::string parts[] = {"topics", fmt::format("topics/{}", log_.topic_id.value),
                                     partition_folder(log_.topic_id.value, 0)};
        return parts[cluster_.rng().below(std::size(parts))];
    }

    void start_all() {
        for (const auto& broker : cluster_.brokers()) {
            if (!broker->node().alive()) cluster_.start(*broker);
        }
    }

    // The machine shuts down in order too, so it keeps what was not synced.
    Result<void> stop(BrokerNode& broker) {
        broker.stop();
        bool has_exited = false;
        MORTAR_TRY(cluster_.await("a broker stops", STOP_WITHIN, [&] {
            return has_exited = has_exited || site_.take_exit(broker);
        }));
        broker.node().power_loss({.kind = PowerImage::Kind::ALL});
        broker.on_down();
        return {};
    }

    Result<void> stop_all() {
        for (const auto& broker : cluster_.brokers())
            MORTAR_TRY(stop(*broker));
        return {};
    }

    static Files copy(BrokerNode& broker, const std::string& directory) {
        const SimDisk& disk = broker.node().disk();
        Files files;
        for (const std::string& path : disk.durable_files(directory))
            files[path] = disk.durable_read(path).value_or(ByteVector());
        return files;
    }

    Result<void> replace(BrokerNode& broker, const std::string& part, const Files& files) {
        MORTAR_TRY(site_.remove(broker, part));
        broker.node().restart();
        Disk& disk = broker.node().disk();
        const auto write = [&](Fiber& fiber) -> Result<void> {
            for (const auto& [path, bytes] : files) {
                if (const std::size_t slash = path.rfind('/'); slash != std::string::npos)
                    MORTAR_TRY(disk.make_folders(fiber, path.substr(0, slash)));
                MORTAR_TRY(write_new_file(fiber, disk, path, bytes));
            }
            return {};
        };
        MORTAR_TRY(cluster_.call(broker.node(), part + " is written", write));
        broker.node().power_loss({.kind = PowerImage::Kind::ALL});
        // The view of the journal assumes that its files only grow.
        broker.on_journal_rot();
        return {};
    }

    Site& site_;
    DrillCluster& cluster_;
    PartitionKey log_;
    std::string newest_topic_ = "newest";
};

}  // namespace

Result<void> accept_directory_parts(Site& site) {
    return DirectoryParts(site).run();
}

}  // namespace mortar::sim
