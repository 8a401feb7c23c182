#include "tools/programs/bench/consume_speed.h"

#include <fmt/format.h>
#include <unistd.h>

#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/consumption.h"
#include "tools/programs/bench/load.h"

namespace mortar::bench {
namespace {

constexpr std::size_t NODES = 3;
constexpr Duration START_PATIENCE = seconds(60);
constexpr Duration FILL_PATIENCE = seconds(60);
constexpr Duration CONSUME_PATIENCE = seconds(30);
constexpr useconds_t LOOK_UP_US = 500;
constexpr std::size_t PUBLISH_OUTSTANDING = 256;
constexpr std::size_t FILL_OUTSTANDING = 16;  // on each of the crowd's partitions

// A topic, who fills it and who empties it, by turns.
struct Lane {
    std::unique_ptr<Load> load;
    std::unique_ptr<Consumption> consumption;
    Measured published;
    std::string name;  // of the members and their credit
    std::uint64_t published_count = 0;
    // Of the rounds.
    std::vector<std::uint64_t> publish_rates;
    std::vector<std::uint64_t> consume_rates;
    std::vector<std::uint64_t> ratios;  // in percent
};

class ConsumeSpeed {
  public:
    ConsumeSpeed(Workspace& workspace, const ConsumeSpeedOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        const std::string load = load_average();
        MORTAR_TRY(start());
        MORTAR_TRY(open(single_, "single", 1, PUBLISH_OUTSTANDING, 1));
        MORTAR_TRY(measure(single_, options_.round, UINT64_MAX));
        MORTAR_TRY(open(crowd_, "crowd", CROWD_PARTITIONS, FILL_OUTSTANDING, CROWD_MEMBERS));
        MORTAR_TRY(measure(crowd_, FILL_PATIENCE, single_.published_count / (options_.rounds + 1)));
        return report(load);
    }

  private:
    Result<void> start() {
        progress_.show("starting three brokers");
        brokers_ =
            MORTAR_TRY(BrokerProcess::start_cluster(workspace_, options_.broker_program, NODES));
        cluster_ = MORTAR_TRY(wait_all_healthy(brokers_, START_PATIENCE));
        return {};
    }

    Result<void> open(Lane& lane, const std::string& name, std::uint16_t partitions,
                      std::size_t outstanding, std::size_t members) {
        LoadPlan plan;
        plan.addresses = cluster_.addresses;
        plan.topic_id = MORTAR_TRY(declare_topic(cluster_, name, partitions)).topic_id;
        plan.partition_count = partitions;
        plan.connections = partitions;
        plan.outstanding = outstanding;
        plan.value_bytes = options_.value_bytes;
        lane.load = MORTAR_TRY(Load::open(plan));
        lane.published.name = fmt::format("publish {}x{}", partitions, outstanding);
        lane.name = fmt::format("{}x{}", members, CONSUME_CREDIT);
        ConsumptionPlan group;
        group.cluster = cluster_;
        group.topic = name;
        group.group = name;
        group.consumers = members;
        group.outstanding = CONSUME_CREDIT;
        group.streams = true;
        lane.consumption = MORTAR_TRY(Consumption::start(group));
        return {};
    }

    Result<void> measure(Lane& lane, Duration how_long, std::uint64_t count_max) {
        // The first round gets all going, and does not count.
        for (std::size_t round = 0; round <= options_.rounds; ++round) {
            progress_.show(
                fmt::format("consume {}: round {} of {}", lane.name, round, options_.rounds));
            Histogram latency;
            const Round published = MORTAR_TRY(lane.load->run(how_long, latency, count_max));
            const Round consumed = MORTAR_TRY(consume(lane, latency.count()));
            if (round == 0) continue;
            lane.published.add(published);
            lane.published.latency.add(latency);
            lane.publish_rates.push_back(published.per_second());
            lane.consume_rates.push_back(consumed.per_second());
            lane.ratios.push_back(percent_of(consumed.per_second(), published.per_second()));
        }
        MORTAR_TRY(lane.consumption->stop());
        return {};
    }

    // Until so many more were consumed than were published before.
    Result<Round> consume(Lane& lane, std::uint64_t count) {
        Consumption& consumption = *lane.consumption;
        lane.published_count += count;
        // A worker that waited when it was held has taken the first one.
        const std::uint64_t before = consumption.acked_count();
        const std::int64_t began = now_ns();
        consumption.hold(false);
        while (consumption.acked_count() < lane.published_count && !consumption.has_failed()) {
            if (now_ns() - began > CONSUME_PATIENCE.ns) {
                return make_error(ErrorCode::TIMED_OUT,
                                  fmt::format("consume {}: only {} of {} messages came", lane.name,
                                              consumption.acked_count(), lane.published_count));
            }
            ::usleep(LOOK_UP_US);
        }
        const Duration elapsed{now_ns() - began};
        consumption.hold(true);
        // It says why.
        if (consumption.has_failed()) return MORTAR_TRY(consumption.stop()).total;
        return Round{lane.published_count - before, elapsed};
    }

    Report report(const std::string& load) {
        Report report;
        report.facts.emplace_back("nodes", std::to_string(NODES));
        report.facts.emplace_back("load_average", load);
        add_bar(report, single_.name, median(single_.ratios));
        add_bar(report, crowd_.name,
                percent_of(median(crowd_.consume_rates), median(single_.publish_rates)));
        for (Lane* lane : {&single_, &crowd_}) {
            const std::uint64_t rate = median(lane->consume_rates);
            report.figures.push_back({fmt::format("consumed_{}_per_second", lane->name), rate,
                                      fmt::format("consume {}: {} a second", lane->name, rate)});
            report.measured.push_back(std::move(lane->published));
        }
        return report;
    }

    static void add_bar(Report& report, const std::string& name, std::uint64_t ratio) {
        report.bars.push_back({"consume " + name + " over publish 1x256",
                               ratio >= CONSUME_OVER_PUBLISH_PERCENT_MIN,
                               fmt::format("{} (at least {})", ratio_text(ratio),
                                           ratio_text(CONSUME_OVER_PUBLISH_PERCENT_MIN))});
    }

    Workspace& workspace_;
    const ConsumeSpeedOptions& options_;
    Progress progress_;
    std::vector<std::unique_ptr<BrokerProcess>> brokers_;
    Cluster cluster_;
    Lane single_;
    Lane crowd_;
};

}  // namespace

Result<Report> consume_speed(Workspace& workspace, const ConsumeSpeedOptions& options) {
    return ConsumeSpeed(workspace, options).run();
}

}  // namespace mortar::bench
