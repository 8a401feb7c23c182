#include "tools/programs/bench/scrape.h"

#include <fmt/format.h>
#include <unistd.h>
#include <algorithm>
#include <atomic>
#include <thread>

#include "io-real/threads.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/cluster.h"
#include "tools/programs/bench/http.h"
#include "tools/programs/bench/load.h"
#include "tools/programs/bench/member.h"

namespace mortar::bench {
namespace {

constexpr Duration START_PATIENCE = seconds(60);
constexpr useconds_t BETWEEN_SCRAPES_US = 20'000;
constexpr std::string_view PARTITION_SAMPLE = "\nmortarmq_partition_last_seq{";

// Asks for the page again and again, on a thread of its own.
class Scraper {
  public:
    Scraper(const std::string& address, std::size_t partition_count, Measured& scrapes)
        : thread_(start_thread("scrape", [this, address, partition_count, &scrapes] {
              while (!stopping_ && result_.ok()) {
                  result_ = ask(address, partition_count, scrapes);
                  ::usleep(BETWEEN_SCRAPES_US);
              }
          })) {}
    ~Scraper() {
        if (thread_.joinable()) (void)stop();
    }
    Scraper(const Scraper&) = delete;
    Scraper& operator=(const Scraper&) = delete;

    Result<void> stop() {
        stopping_ = true;
        thread_.join();
        return result_;
    }

  private:
    static Result<void> ask(const std::string& address, std::size_t partition_count,
                            Measured& scrapes) {
        const std::int64_t began_ns = now_ns();
        const cli::HttpAnswer answer = MORTAR_TRY(http_get(address, "/metrics"));
        const Duration took{now_ns() - began_ns};
        std::size_t count = 0;
        for (std::size_t at = 0; (at = answer.body.find(PARTITION_SAMPLE, at)) != std::string::npos;
             ++at)
            ++count;
        if (count < partition_count)
            return make_error(
                ErrorCode::MALFORMED_PAYLOAD,
                fmt::format("/metrics shows {} partitions of {}", count, partition_count));
        scrapes.latency.add(static_cast<std::uint64_t>(took.ns));
        scrapes.add({1, took});
        return {};
    }

    std::atomic<bool> stopping_ = false;
    Result<void> result_;
    std::thread thread_;
};

class ScrapeRun {
  public:
    ScrapeRun(Workspace& workspace, const ScrapeOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        load_average_ = load_average();
        MORTAR_TRY(start());
        for (std::size_t i = 1; i <= options_.rounds; ++i) {
            progress_.show(fmt::format("round {} of {}", i, options_.rounds));
            Histogram without;
            Histogram with;
            if (i % 2 == 0) MORTAR_TRY(publish_while_scraped(with));
            MORTAR_TRY(publish(without, without_));
            if (i % 2 != 0) MORTAR_TRY(publish_while_scraped(with));
            delays_us_.push_back(static_cast<std::int64_t>(with.max_ns() / NS_PER_US) -
                                 static_cast<std::int64_t>(without.max_ns() / NS_PER_US));
        }
        return report();
    }

  private:
    static constexpr std::uint64_t NS_PER_US = 1000;
    static constexpr std::uint64_t NS_PER_MS = 1'000'000;

    Result<void> start() {
        progress_.show("starting a broker");
        brokers_ = MORTAR_TRY(
            BrokerProcess::start_cluster(workspace_, options_.broker_program, std::size_t{1}));
        const Cluster cluster = MORTAR_TRY(wait_all_healthy(brokers_, START_PATIENCE));
        for (std::size_t i = 1; i <= options_.topics; ++i) {
            progress_.show(fmt::format("making topic {} of {}", i, options_.topics));
            const client::TopicInfo topic =
                MORTAR_TRY(declare_topic(cluster, fmt::format("idle-{}", i), TOPIC_PARTITIONS));
            MemberPlan plan;
            plan.address = brokers_.front()->client_address();
            plan.group = fmt::format("idle-{}", i);
            plan.topic_id = topic.topic_id;
            plan.partition_count = topic.partition_count;
            MORTAR_TRY(Member::join(plan));  // it leaves, its group stays
        }
        const client::TopicInfo busy = MORTAR_TRY(declare_topic(cluster, "busy", 1));
        LoadPlan plan;
        plan.addresses = cluster.addresses;
        plan.topic_id = busy.topic_id;
        load_ = MORTAR_TRY(Load::open(plan));
        Histogram ignored;
        MORTAR_TRY(load_->run(options_.round, ignored));  // warm-up
        return {};
    }

    Result<void> publish(Histogram& latency, Measured& measured) {
        measured.add(MORTAR_TRY(load_->run(options_.round, latency)));
        measured.latency.add(latency);
        return {};
    }

    Result<void> publish_while_scraped(Histogram& latency) {
        Scraper scraper(brokers_.front()->admin_address(), options_.topics * TOPIC_PARTITIONS,
                        scrapes_);
        MORTAR_TRY(publish(latency, with_));
        return scraper.stop();
    }

    Report report() {
        std::sort(delays_us_.begin(), delays_us_.end());
        const std::int64_t delay_us = delays_us_[delays_us_.size() / 2];
        const std::uint64_t slowest_ms = scrapes_.latency.max_ns() / NS_PER_MS;
        Report report;
        report.facts.emplace_back("partitions", std::to_string(options_.topics * TOPIC_PARTITIONS));
        report.facts.emplace_back("load_average", load_average_);
        report.figures.push_back({"slowest_scrape_ms", slowest_ms, {}});
        report.figures.push_back(
            {"pub_delay_us", static_cast<std::uint64_t>(std::max<std::int64_t>(delay_us, 0)), {}});
        report.figures.push_back(
            {"pub_delay_worst_round_us",
             static_cast<std::uint64_t>(std::max<std::int64_t>(delays_us_.back(), 0)),
             {}});
        report.bars.push_back({"slowest scrape", slowest_ms <= SCRAPE_MS_MAX,
                               fmt::format("{} ms (at most {})", slowest_ms, SCRAPE_MS_MAX)});
        report.bars.push_back({"the slowest PUB of the median round, with scrapes above without",
                               delay_us <= PUB_DELAY_US_MAX,
                               fmt::format("{} us (at most {})", delay_us, PUB_DELAY_US_MAX)});
        report.measured.push_back(std::move(without_));
        report.measured.push_back(std::move(with_));
        report.measured.push_back(std::move(scrapes_));
        return report;
    }

    Workspace& workspace_;
    const ScrapeOptions& options_;
    Progress progress_;
    std::string load_average_;
    std::vector<std::unique_ptr<BrokerProcess>> brokers_;
    std::unique_ptr<Load> load_;
    Measured without_{"pub, no scrapes", {}, {}};
    Measured with_{"pub, scraped", {}, {}};
    Measured scrapes_{"scrape", {}, {}};
    std::vector<std::int64_t> delays_us_;
};

}  // namespace

Result<Report> scrape(Workspace& workspace, const ScrapeOptions& options) {
    return ScrapeRun(workspace, options).run();
}

}  // namespace mortar::bench
