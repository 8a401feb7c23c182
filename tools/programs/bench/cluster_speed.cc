#include "tools/programs/bench/cluster_speed.h"

#include <fmt/format.h>
#include <unistd.h>

#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/drive.h"

namespace mortar::bench {
namespace {

constexpr Duration START_PATIENCE = seconds(60);
constexpr Duration FILL_PATIENCE = seconds(60);
// After many topics came: their files are still written in the background.
constexpr Duration SETTLE = seconds(3);
constexpr std::uint64_t HALF = 500;
constexpr const char* IDLE_TOPIC = "idle";

struct Turn {
    Round round;
    Histogram latency;
};
using ShapeTurns = std::array<Turn, SHAPES.size()>;
using ShapeMeasured = std::array<Measured, SHAPES.size()>;

// What was measured, and the figures of each round: what else the machine does in a round hits all of it alike.
struct Figures {
    void add(const ShapeTurns& plain_turns, const ShapeTurns& crowded_turns, const Turn& single,
             const Turn& node) {
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            add_turn(plain[i], plain_turns[i]);
            add_turn(crowded[i], crowded_turns[i]);
        }
        add_turn(single_probe, single);
        add_turn(node_probe, node);
        over_probe[0].push_back(percent_of(p50_ns(plain_turns[0]), p50_ns(node)));
        idle_effect[0].push_back(percent_of(p50_ns(crowded_turns[0]), p50_ns(plain_turns[0])));
        for (std::size_t i = 1; i < SHAPES.size(); ++i) {
            const std::uint64_t rate = plain_turns[i].round.per_second();
            over_probe[i].push_back(percent_of(rate, single.round.per_second()));
            idle_effect[i].push_back(percent_of(rate, crowded_turns[i].round.per_second()));
        }
    }
    void add_beside(const ShapeTurns& plain_turns, const ShapeTurns& beside_turns) {
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            add_turn(beside[i], beside_turns[i]);
            beside_rate[i].push_back(
                percent_of(beside_turns[i].round.per_second(), plain_turns[i].round.per_second()));
        }
    }
    static void add_turn(Measured& measured, const Turn& turn) {
        measured.add(turn.round);
        measured.latency.add(turn.latency);
    }
    static std::uint64_t p50_ns(const Turn& turn) { return turn.latency.percentile_ns(HALF); }

    ShapeMeasured plain;
    ShapeMeasured crowded;
    ShapeMeasured beside;
    Measured single_probe{"probe 1 writer", {}, {}};
    Measured node_probe{"probe, all nodes", {}, {}};
    using PercentOfRounds = std::array<std::vector<std::uint64_t>, SHAPES.size()>;
    // p50 of 1x1 over the probe's; messages of 1x256 and 16x16 for each sync of a single writer.
    PercentOfRounds over_probe;
    // How many times as bad with the idle partitions: a latency gets worse upwards, a rate downwards.
    PercentOfRounds idle_effect;
    // The rate of the cluster of another size over the plain one's.
    PercentOfRounds beside_rate;
};

// One cluster with a load of each shape.
struct Loaded {
    std::vector<std::unique_ptr<BrokerProcess>> brokers;
    Cluster cluster;
    std::array<std::unique_ptr<Load>, SHAPES.size()> loads;
};

class ClusterSpeed {
  public:
    ClusterSpeed(Workspace& workspace, const ClusterSpeedOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        load_average_ = load_average();
        const std::string probe = workspace_.path() + "/probe";
        single_probe_ = MORTAR_TRY(DiskProbes::create(probe + "-single", 1, options_.value_bytes));
        node_probe_ = MORTAR_TRY(
            DiskProbes::create(probe + "-node", options_.node_count, options_.value_bytes));
        MORTAR_TRY(start(plain_, "plain", options_.node_count));
        if (has_beside()) MORTAR_TRY(start(beside_, "beside", options_.beside_count));
        if (has_crowd()) {
            MORTAR_TRY(start(crowded_, "crowded", options_.node_count));
            MORTAR_TRY(make_idle_partitions());
        }
        for (std::size_t round = 1; round <= options_.rounds; ++round) {
            progress_.show(fmt::format("round {} of {}", round, options_.rounds));
            MORTAR_TRY(measure_round(round));
        }
        return report();
    }

  private:
    bool has_crowd() const { return options_.idle_partitions > 0; }
    bool has_beside() const { return options_.beside_count > 0; }

    Result<void> start(Loaded& loaded, const std::string& name, std::size_t node_count) {
        progress_.show(fmt::format("starting {} broker(s)", node_count));
        loaded.brokers = MORTAR_TRY(
            BrokerProcess::start_cluster(workspace_, options_.broker_program, node_count, name));
        loaded.cluster = MORTAR_TRY(wait_all_healthy(loaded.brokers, START_PATIENCE));
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            const Shape& shape = SHAPES[i];
            const client::TopicInfo topic = MORTAR_TRY(declare_topic(
                loaded.cluster, fmt::format("shape-{}", shape.name), shape.partitions));
            LoadPlan plan = plan_for(loaded.cluster, topic);
            plan.connections = shape.connections;
            plan.outstanding = shape.outstanding;
            loaded.loads[i] = MORTAR_TRY(Load::open(plan));
            Histogram ignored;
            MORTAR_TRY(loaded.loads[i]->run(options_.round, ignored));  // warm-up
        }
        return {};
    }

    LoadPlan plan_for(const Cluster& cluster, const client::TopicInfo& topic) const {
        LoadPlan plan;
        plan.addresses = cluster.addresses;
        plan.topic_id = topic.topic_id;
        plan.partition_count = topic.partition_count;
        plan.value_bytes = options_.value_bytes;
        return plan;
    }

    Result<void> make_idle_partitions() {
        progress_.show(fmt::format("making {} idle partitions", options_.idle_partitions));
        const client::TopicInfo topic = MORTAR_TRY(declare_topic(
            crowded_.cluster, IDLE_TOPIC, static_cast<std::uint16_t>(options_.idle_partitions)));
        LoadPlan plan = plan_for(crowded_.cluster, topic);
        plan.spreads = true;
        const auto load = MORTAR_TRY(Load::open(plan));
        Histogram ignored;
        MORTAR_TRY(load->run(FILL_PATIENCE, ignored, options_.idle_partitions));
        ::usleep(static_cast<useconds_t>(SETTLE.to_us()));
        return {};
    }

    // A shape runs on both clusters at once after the other, in turns first: the disk's mood hits both alike.
    Result<void> measure_round(std::size_t round) {
        std::array<Turn, SHAPES.size()> plain;
        std::array<Turn, SHAPES.size()> crowded;
        std::array<Turn, SHAPES.size()> beside;
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            const bool plain_first = round % 2 == 0;
            if (has_crowd() && !plain_first) MORTAR_TRY(measure(*crowded_.loads[i], crowded[i]));
            if (has_beside() && plain_first) MORTAR_TRY(measure(*beside_.loads[i], beside[i]));
            MORTAR_TRY(measure(*plain_.loads[i], plain[i]));
            if (has_beside() && !plain_first) MORTAR_TRY(measure(*beside_.loads[i], beside[i]));
            if (has_crowd() && plain_first) MORTAR_TRY(measure(*crowded_.loads[i], crowded[i]));
        }
        Turn single;
        Turn node;
        MORTAR_TRY(measure(*single_probe_, single));
        MORTAR_TRY(measure(*node_probe_, node));
        figures_.add(plain, crowded, single, node);
        if (has_beside()) figures_.add_beside(plain, beside);
        return {};
    }
    template <typename Source>
    Result<void> measure(Source& source, Turn& turn) {
        turn.round = MORTAR_TRY(source.run(options_.round, turn.latency));
        return {};
    }

    Report report() {
        Report report;
        report.facts.emplace_back("nodes", std::to_string(options_.node_count));
        report.facts.emplace_back("load_average", load_average_);
        report.facts.emplace_back(
            "ack_class", plain_.loads[0]->last_result().durability == wire::Durability::LOCAL
                             ? "LOCAL"
                             : "QUORUM");
        add_speed_bars(report);
        if (has_crowd()) add_idle_bars(report);
        for (std::size_t i = 0; i < SHAPES.size(); ++i)
            add_measured(report, figures_.plain[i], fmt::format("pub {}", SHAPES[i].name));
        for (std::size_t i = 0; has_crowd() && i < SHAPES.size(); ++i)
            add_measured(report, figures_.crowded[i], fmt::format("pub {}, crowd", SHAPES[i].name));
        if (has_beside()) add_beside_figures(report);
        report.measured.push_back(std::move(figures_.single_probe));
        report.measured.push_back(std::move(figures_.node_probe));
        for (const Loaded* loaded : {&plain_, &crowded_, &beside_}) {
            for (const auto& load : loaded->loads) {
                if (load == nullptr) continue;
                for (const auto& [code, count] : load->totals().errors)
                    report.errors[code] += count;
            }
        }
        return report;
    }

    void add_speed_bars(Report& report) const {
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            const std::uint64_t figure = median(figures_.over_probe[i]);
            report.figures.push_back(
                {fmt::format("{}_over_probe_percent", SHAPES[i].name), figure, {}});
            if (i == 0) {
                report.bars.push_back({"p50 of 1x1 over the probe's",
                                       figure <= SINGLE_OVER_PROBE_PERCENT_MAX,
                                       fmt::format("{} (at most {})", ratio_text(figure),
                                                   ratio_text(SINGLE_OVER_PROBE_PERCENT_MAX))});
            } else {
                report.bars.push_back(
                    {fmt::format("messages of {} for each sync of the probe", SHAPES[i].name),
                     figure >= CLUSTER_BATCH_OVER_PROBE_MIN * 100,
                     fmt::format("{} (at least {})", ratio_text(figure),
                                 CLUSTER_BATCH_OVER_PROBE_MIN)});
            }
        }
    }

    void add_idle_bars(Report& report) const {
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            const std::uint64_t effect = median(figures_.idle_effect[i]);
            report.bars.push_back({fmt::format("{} with {} idle partitions", SHAPES[i].name,
                                               options_.idle_partitions),
                                   effect <= 100 + IDLE_EFFECT_PERCENT_MAX,
                                   fmt::format("{} times as bad (at most {})", ratio_text(effect),
                                               ratio_text(100 + IDLE_EFFECT_PERCENT_MAX))});
            report.figures.push_back(
                {fmt::format("{}_idle_effect_percent", SHAPES[i].name), effect, {}});
        }
    }

    void add_beside_figures(Report& report) {
        report.facts.emplace_back("beside_nodes", std::to_string(options_.beside_count));
        for (std::size_t i = 0; i < SHAPES.size(); ++i) {
            const std::uint64_t rate = median(figures_.beside_rate[i]);
            report.figures.push_back(
                {fmt::format("{}_beside_percent", SHAPES[i].name), rate,
                 fmt::format("the rate of {} on {} nodes over that on {}: {}", SHAPES[i].name,
                             options_.beside_count, options_.node_count, ratio_text(rate))});
            add_measured(report, figures_.beside[i],
                         fmt::format("pub {}, {} nodes", SHAPES[i].name, options_.beside_count));
        }
    }

    static void add_measured(Report& report, Measured& measured, std::string name) {
        measured.name = std::move(name);
        report.measured.push_back(std::move(measured));
    }

    Workspace& workspace_;
    const ClusterSpeedOptions& options_;
    Progress progress_;
    std::unique_ptr<DiskProbes> single_probe_;
    std::unique_ptr<DiskProbes> node_probe_;
    Loaded plain_;
    Loaded crowded_;  // empty without idle partitions
    Loaded beside_;   // empty unless it was asked for
    std::string load_average_;
    Figures figures_;
};

}  // namespace

Result<Report> cluster_speed(Workspace& workspace, const ClusterSpeedOptions& options) {
    return ClusterSpeed(workspace, options).run();
}

}  // namespace mortar::bench
