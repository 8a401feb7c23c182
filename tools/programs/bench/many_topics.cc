#include "tools/programs/bench/many_topics.h"

#include <fmt/format.h>
#include <unistd.h>
#include <algorithm>
#include <atomic>
#include <csignal>
#include <nlohmann/json.hpp>
#include <thread>

#include "io-real/threads.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/http.h"
#include "tools/programs/bench/topic_clients.h"

namespace mortar::bench {
namespace {

class ManyTopicsRun {
  public:
    ManyTopicsRun(Workspace& workspace, const ManyTopicsOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        report_.facts.emplace_back("topics", std::to_string(options_.topics));
        report_.facts.emplace_back("load_average", load_average());
        const Restart small = MORTAR_TRY(fill_and_restart("small", options_.topics / 10));
        const Restart full = MORTAR_TRY(fill_and_restart("full", options_.topics));
        add_restart_bars(small, full);
        MORTAR_TRY(wait_for_preferred_leader());
        MORTAR_TRY(run_phase("idle", [this] { return idle(); }));
        MORTAR_TRY(run_phase("loaded", [this] { return load(); }));
        report_.figures.push_back({"longest_turn_us", turn_us_, {}});
        report_.figures.push_back({"longest_turn_cpu_us", turn_cpu_us_, {}});
        report_.bars.push_back(
            {"longest turn of the event loop", turn_us_ <= TURN_MS_MAX * 1000,
             fmt::format("{} ms (at most {}), while {}; most CPU time {} ms, in {}",
                         turn_us_ / 1000, TURN_MS_MAX, turn_phase_, turn_cpu_us_ / 1000,
                         turn_fiber_)});
        return std::move(report_);
    }

  private:
    static constexpr std::size_t NODE_COUNT = 3;
    static constexpr Duration HEALTH_PATIENCE = seconds(300);
    static constexpr Duration INSPECT_EVERY = seconds(15);
    static constexpr std::uint64_t IDLE_JOURNAL_BYTES_MAX = 1u << 16;
    static constexpr useconds_t POLL_US = 100'000;

    struct Restart {
        std::uint64_t first_pub_ms = 0;
        std::uint64_t cpu_ms = 0;  // of all nodes, until all are in sync
    };
    // Of all nodes.
    struct Sample {
        std::uint64_t leader_epoch = 0;
        std::uint64_t cpu_ms = 0;
        std::uint64_t resident_mib = 0;  // of the largest
    };

    Result<Restart> fill_and_restart(const std::string& name, std::size_t count) {
        progress_.show(fmt::format("creating {} topics", count));
        brokers_.clear();
        brokers_ = MORTAR_TRY(
            BrokerProcess::start_cluster(workspace_, options_.broker_program, NODE_COUNT, name));
        cluster_ = MORTAR_TRY(wait_all_healthy(brokers_, HEALTH_PATIENCE));
        MORTAR_TRY(create_topics(cluster_, count));
        MORTAR_TRY(wait_in_sync());
        MORTAR_TRY(wait_for_write_back());
        MORTAR_TRY(sample("creating topics"));
        progress_.show(fmt::format("restarting with {} topics", count));
        stop_all();
        const std::int64_t began_ns = now_ns();
        for (const auto& broker : brokers_)
            MORTAR_TRY(broker->start_again());
        MORTAR_TRY(publish_one(cluster_));
        const Duration first_pub{now_ns() - began_ns};
        MORTAR_TRY(wait_in_sync());
        return Restart{static_cast<std::uint64_t>(first_pub.to_ms()),
                       MORTAR_TRY(sample("restarting")).cpu_ms};
    }

    void stop_all() {
        for (const auto& broker : brokers_)
            broker->signal(SIGTERM);
        for (const auto& broker : brokers_) {
            while (!broker->ended())
                ::usleep(POLL_US);
        }
    }

    static Result<void> wait_for(const char* what, const std::function<bool()>& is_true) {
        for (const std::int64_t until_ns = now_ns() + HEALTH_PATIENCE.ns; now_ns() < until_ns;
             ::usleep(POLL_US)) {
            if (is_true()) return {};
        }
        return make_error(ErrorCode::TIMED_OUT, std::string("waiting for ") + what);
    }

    Result<void> wait_in_sync() const {
        return wait_for("the brokers to be in sync", [this] {
            const Result<LeaderView> view = ask_leader(cluster_);
            return view.ok() &&
                   std::ranges::all_of(view->followers, &LeaderView::Follower::is_in_sync);
        });
    }

    // Another node that won the election hands over after 30 s, which a phase would count as an election.
    Result<void> wait_for_preferred_leader() const {
        return wait_for("the first node to lead", [this] {
            const Result<LeaderView> view = ask_leader(cluster_);
            return view.ok() && view->leader_id == NodeId(0);
        });
    }

    // A topic whose records are only in the journal has no files yet, and opens much faster. Both sizes must start alike.
    Result<void> wait_for_write_back() const {
        const auto is_written_back = [](const std::string& address) {
            const Result<nlohmann::json> stats = get_json(address, "/stats?node=self");
            const nlohmann::json::json_pointer journal_bytes("/node/storage/journal_bytes");
            return stats.ok() && stats->value(journal_bytes, UINT64_MAX) < IDLE_JOURNAL_BYTES_MAX;
        };
        return wait_for("the journals to be written back", [&] {
            return std::ranges::all_of(cluster_.admin_addresses, is_written_back);
        });
    }

    // Also notes the longest turns, which a restart forgets. `phase` is what happened since the last sample.
    Result<Sample> sample(const std::string& phase) {
        Sample all;
        for (const auto& broker : brokers_) {
            all.cpu_ms += static_cast<std::uint64_t>(MORTAR_TRY(broker->cpu_time()).to_ms());
            all.resident_mib =
                std::max(all.resident_mib, MORTAR_TRY(broker->resident_bytes()) >> 20);
            const nlohmann::json node =
                MORTAR_TRY(get_json(broker->admin_address(), "/stats?node=self"))
                    .value("node", nlohmann::json::object());
            all.leader_epoch =
                std::max(all.leader_epoch, node.value("leader_epoch", std::uint64_t{0}));
            const auto turn = node.find("longest_turn");
            if (turn == node.end())
                return make_error(ErrorCode::UPGRADE_REQUIRED, "this broker measures no turns");
            const std::uint64_t elapsed_us = turn->value("elapsed_us", std::uint64_t{0});
            if (elapsed_us > turn_us_) turn_phase_ = phase;
            turn_us_ = std::max(turn_us_, elapsed_us);
            const std::uint64_t cpu_us = turn->value("cpu_us", std::uint64_t{0});
            if (cpu_us > turn_cpu_us_) turn_fiber_ = turn->value("fiber", "");
            turn_cpu_us_ = std::max(turn_cpu_us_, cpu_us);
        }
        return all;
    }

    void add_restart_bars(const Restart& small, const Restart& full) {
        const std::uint64_t percent = percent_of(full.cpu_ms, small.cpu_ms);
        report_.figures.push_back({"first_pub_ms", full.first_pub_ms, {}});
        report_.figures.push_back({"start_cpu_ms", full.cpu_ms, {}});
        report_.figures.push_back({"start_cpu_percent", percent, {}});
        report_.bars.push_back(
            {"first PUB after a restart of all nodes", full.first_pub_ms <= FIRST_PUB_MS_MAX,
             fmt::format("{} ms (at most {})", full.first_pub_ms, FIRST_PUB_MS_MAX)});
        report_.bars.push_back(
            {"start-up CPU time", percent <= START_CPU_PERCENT_MAX,
             fmt::format("{} ms, {} times that of a tenth of the topics (at "
                         "most {})",
                         full.cpu_ms, ratio_text(percent), ratio_text(START_CPU_PERCENT_MAX))});
    }

    Result<void> run_phase(const std::string& name, const std::function<Result<void>()>& phase) {
        progress_.show(name);
        const Sample before = MORTAR_TRY(sample("waiting for the preferred leader"));
        MORTAR_TRY(phase());
        const Sample after = MORTAR_TRY(sample(name));
        const std::uint64_t elections = after.leader_epoch - before.leader_epoch;
        const std::uint64_t cpu_ms = after.cpu_ms - before.cpu_ms;
        report_.figures.push_back({name + "_elections", elections, {}});
        report_.figures.push_back(
            {name + "_cpu_ms", cpu_ms,
             fmt::format("{}: {} ms of CPU time on all nodes, at most {} MiB resident", name,
                         cpu_ms, after.resident_mib)});
        report_.bars.push_back(
            {"elections while " + name, elections == 0,
             fmt::format("{} in {} s (none allowed)", elections, options_.phase.to_ms() / 1000)});
        return {};
    }

    Result<void> idle() const {
        std::this_thread::sleep_for(std::chrono::nanoseconds(options_.phase.ns));
        return {};
    }

    Result<void> load() {
        Measured pubs{"pub", {}, {}};
        Result<Round> loaded = Round{};
        std::atomic<bool> is_done = false;
        std::thread clients = start_thread("load", [&] {
            loaded = load_topics(cluster_, options_.topics, options_.per_second, options_.phase,
                                 pubs.latency);
            is_done = true;
        });
        Result<void> inspected;
        for (std::int64_t due_ns = 0; !is_done && inspected.ok(); ::usleep(POLL_US)) {
            if (now_ns() < due_ns) continue;
            due_ns = now_ns() + INSPECT_EVERY.ns;
            inspected = inspect();
        }
        clients.join();
        pubs.add(MORTAR_TRY(std::move(loaded)));
        report_.measured.push_back(std::move(pubs));
        return inspected;
    }

    // What operators and their monitoring ask.
    Result<void> inspect() const {
        for (const std::string& address : cluster_.admin_addresses) {
            for (const char* target :
                 {"/metrics", "/healthz", "/stats?topic=*&limit=1000", "/stats?group=*&limit=1000"})
                MORTAR_TRY(http_get(address, target));
        }
        return list_topics(cluster_, options_.topics);
    }

    Workspace& workspace_;
    const ManyTopicsOptions& options_;
    Progress progress_;
    std::vector<std::unique_ptr<BrokerProcess>> brokers_;
    Cluster cluster_;
    Report report_;
    std::uint64_t turn_us_ = 0;
    std::uint64_t turn_cpu_us_ = 0;
    std::string turn_phase_;
    std::string turn_fiber_;
};

}  // namespace

Result<Report> many_topics(Workspace& workspace, const ManyTopicsOptions& options) {
    return ManyTopicsRun(workspace, options).run();
}

}  // namespace mortar::bench
