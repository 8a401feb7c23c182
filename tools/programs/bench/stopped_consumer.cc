#include "tools/programs/bench/stopped_consumer.h"

#include <fmt/format.h>
#include <unistd.h>
#include <algorithm>

#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/cluster.h"
#include "tools/programs/bench/consumption.h"
#include "tools/programs/bench/load.h"
#include "tools/programs/bench/member.h"

namespace mortar::bench {
namespace {

constexpr const char* TOPIC = "stopped-consumer";
constexpr Duration START_PATIENCE = seconds(60);
constexpr Duration FILL_PATIENCE = seconds(600);
constexpr Duration PULL_WAIT = seconds(1);
// Until the one that stopped has all that it will ever get.
constexpr Duration SETTLE = milliseconds(200);
constexpr std::size_t OTHERS_OUTSTANDING = 256;
constexpr useconds_t LOOK_UP_US = 10'000;
constexpr std::uint64_t MIB = 1u << 20;
constexpr std::uint16_t CREDIT_COUNT = 65'535;
// Every other one of them comes again to the consumer that stops: more than the system's socket buffers take.
constexpr std::size_t HOLES_COUNT = 30'000;

class StoppedConsumerRun {
  public:
    StoppedConsumerRun(Workspace& workspace, const StoppedConsumerOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        load_average_ = load_average();
        MORTAR_TRY(start());
        progress_.show("warming up");
        Histogram ignored;
        MORTAR_TRY(load_->run(FILL_PATIENCE, ignored, HOLES_COUNT));
        // Not before: the first leader may hand over to the preferred one.
        const LeaderView view = MORTAR_TRY(ask_leader(cluster_));
        leader_ = brokers_.at(view.leader_id.value).get();
        MORTAR_TRY(make_holes());
        MORTAR_TRY(turn(without_, without_rates_));
        first_bytes_ = most_bytes_;
        for (std::size_t i = 1; i <= options_.turns; ++i) {
            progress_.show(fmt::format("turn {} of {}", i, options_.turns));
            std::unique_ptr<Member> stopped = MORTAR_TRY(join());
            MORTAR_TRY(stopped->stop_reading());
            MORTAR_TRY(turn(with_, with_rates_));
            stopped = nullptr;
            MORTAR_TRY(turn(without_, without_rates_));
        }
        MORTAR_TRY(others_->stop());
        return report();
    }

  private:
    Result<void> start() {
        progress_.show(fmt::format("starting {} broker(s)", options_.node_count));
        brokers_ = MORTAR_TRY(
            BrokerProcess::start_cluster(workspace_, options_.broker_program, options_.node_count));
        cluster_ = MORTAR_TRY(wait_all_healthy(brokers_, START_PATIENCE));
        const client::TopicInfo topic =
            MORTAR_TRY(declare_topic(cluster_, TOPIC, options_.partitions));
        topic_id_ = topic.topic_id;
        LoadPlan plan;
        plan.addresses = cluster_.addresses;
        plan.topic_id = topic.topic_id;
        plan.partition_count = topic.partition_count;
        plan.connections = options_.connections;
        plan.outstanding = options_.outstanding;
        plan.value_bytes = options_.value_bytes;
        load_ = MORTAR_TRY(Load::open(plan));
        ConsumptionPlan others;
        others.cluster = cluster_;
        others.topic = TOPIC;
        others.group = "others";
        others.outstanding = OTHERS_OUTSTANDING;
        others_ = MORTAR_TRY(Consumption::start(others));
        others_->count_from(now_ns());
        while (!others_->is_subscribed() && !others_->has_failed())
            ::usleep(LOOK_UP_US);
        return {};
    }

    Result<std::unique_ptr<Member>> join() {
        MemberPlan plan;
        plan.address = leader_->client_address();
        plan.group = "stopped";
        plan.topic_id = topic_id_;
        plan.partition_count = options_.partitions;
        plan.credit_count = CREDIT_COUNT;
        plan.credit_bytes = static_cast<std::uint32_t>(options_.credit_mib * MIB);
        return Member::join(plan);
    }

    // Neighbours share the memory that they were read into; what comes again alone has it for itself.
    Result<void> make_holes() {
        const std::unique_ptr<Member> member = MORTAR_TRY(join());
        for (std::size_t count = 0; count < HOLES_COUNT;) {
            const std::vector<Delivered> messages = MORTAR_TRY(member->pull(1000, PULL_WAIT));
            if (messages.empty()) return make_error(ErrorCode::TIMED_OUT, "a PULL brought nothing");
            std::vector<Delivered> kept;
            std::vector<Delivered> failed;
            for (const Delivered& message : messages)
                (message.sequence.value % 2 == 0 ? kept : failed).push_back(message);
            MORTAR_TRY(member->ack(kept));
            MORTAR_TRY(member->fail(failed));
            count += messages.size();
        }
        return {};
    }

    Result<void> turn(Measured& producers, std::vector<std::uint64_t>& rates) {
        Histogram ignored;
        MORTAR_TRY(load_->run(SETTLE, ignored));
        const std::uint64_t before = others_->acked_count();
        const std::int64_t began_ns = now_ns();
        producers.add(MORTAR_TRY(load_->run(options_.turn, producers.latency, UINT64_MAX,
                                            [this](std::uint64_t, Duration) { note_memory(); })));
        rates.push_back(
            Round{others_->acked_count() - before, Duration{now_ns() - began_ns}}.per_second());
        note_memory();
        return {};
    }

    void note_memory() {
        const Result<std::uint64_t> bytes = leader_->resident_bytes();
        if (bytes.ok()) most_bytes_ = std::max(most_bytes_, *bytes);
    }

    Report report() {
        std::vector<std::uint64_t> shares;
        for (std::size_t i = 0; i < with_rates_.size(); ++i)
            shares.push_back(
                percent_of(2 * with_rates_[i], without_rates_[i] + without_rates_[i + 1]));
        const std::uint64_t grown_mib = (most_bytes_ - first_bytes_) / MIB;
        const std::uint64_t share = median(shares);
        Report report;
        report.facts.emplace_back("nodes", std::to_string(options_.node_count));
        report.facts.emplace_back("load_average", load_average_);
        report.figures.push_back(
            {"others_per_second", median(with_rates_),
             fmt::format("the other group: {} messages a second, {} without it",
                         median(with_rates_), median(without_rates_))});
        report.figures.push_back({"others_percent", share, {}});
        report.figures.push_back({"grown_mib", grown_mib, {}});
        report.bars.push_back(
            {"other groups keep", share >= OTHERS_PERCENT_MIN,
             fmt::format("{} % of their rate (at least {})", share, OTHERS_PERCENT_MIN)});
        report.bars.push_back(
            {"memory for it", grown_mib <= options_.credit_mib,
             fmt::format("{} MiB (at most its credit, {})", grown_mib, options_.credit_mib)});
        report.measured.push_back(std::move(without_));
        report.measured.push_back(std::move(with_));
        return report;
    }

    Workspace& workspace_;
    const StoppedConsumerOptions& options_;
    Progress progress_;
    std::string load_average_;
    std::vector<std::unique_ptr<BrokerProcess>> brokers_;
    BrokerProcess* leader_ = nullptr;
    Cluster cluster_;
    TopicId topic_id_;
    std::unique_ptr<Load> load_;
    std::unique_ptr<Consumption> others_;
    Measured without_{"without it", {}, {}};
    Measured with_{"with it", {}, {}};
    std::vector<std::uint64_t> without_rates_;
    std::vector<std::uint64_t> with_rates_;
    std::uint64_t first_bytes_ = 0;
    std::uint64_t most_bytes_ = 0;
};

}  // namespace

Result<Report> stopped_consumer(Workspace& workspace, const StoppedConsumerOptions& options) {
    return StoppedConsumerRun(workspace, options).run();
}

}  // namespace mortar::bench
