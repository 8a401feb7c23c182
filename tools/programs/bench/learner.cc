#include "tools/programs/bench/learner.h"

#include <fmt/format.h>
#include <unistd.h>
#include <algorithm>
#include <atomic>
#include <filesystem>
#include <optional>

#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/cluster.h"
#include "tools/programs/bench/load.h"
#include "tools/programs/bench/plain_copy.h"

namespace mortar::bench {
namespace {

constexpr std::uint64_t OVER_PLAIN_COPY_PERCENT_MIN = 50;
constexpr std::uint64_t PRODUCERS_KEEP_PERCENT_MIN = 90;
constexpr std::uint64_t OVER_TENTH_PERCENT_MAX = 1200;

constexpr std::size_t VOTERS = 3;
constexpr NodeId LEARNER_ID(VOTERS);
constexpr std::size_t VALUE_BYTES = 1024;
constexpr std::size_t CONNECTIONS = 16;
constexpr std::size_t OUTSTANDING = 16;
constexpr std::uint64_t MIB = 1U << 20U;
constexpr std::uint64_t GIB = 1U << 30U;
constexpr Duration START_PATIENCE = seconds(60);
constexpr Duration LOAD_PATIENCE = seconds(86'400);
constexpr Duration IN_SYNC_PATIENCE = seconds(600);
constexpr Duration IN_SYNC_PATIENCE_PER_GIB = seconds(60);
constexpr Duration REQUEST_AGAIN = seconds(2);
constexpr useconds_t LOOK_INTERVAL_US = 50'000;

struct Outcome {
    Measured full{"full load", {}, {}};
    Measured before{"before", {}, {}};
    Measured during{"learner copies", {}, {}};
    std::uint64_t paced_per_second = 0;
    Round plain_copy;  // counts bytes
    Round learned;     // likewise
    std::uint64_t leader_peak_bytes = 0;
    std::uint64_t learner_peak_bytes = 0;
    std::uint64_t memory_max_bytes = 0;
    std::map<std::uint16_t, std::uint64_t> errors;
};

class LearnerRun {
  public:
    // paced_per_second: the producers' rate, if it is not to follow from this run's full load.
    LearnerRun(Workspace& workspace, const LearnerOptions& options, std::string name,
               std::optional<std::uint64_t> paced_per_second)
        : workspace_(workspace),
          options_(options),
          name_(std::move(name)),
          given_per_second_(paced_per_second) {}

    Result<Outcome> run() {
        MORTAR_TRY(start());
        MORTAR_TRY(fill());
        const LeaderView view = MORTAR_TRY(wait_all_in_sync(cluster_, VOTERS, START_PATIENCE));
        const BrokerProcess& leader = *brokers_.at(view.leader_id.value);
        progress_.show("copying the leader's files");
        outcome_.plain_copy = MORTAR_TRY(time_plain_copy(leader.data_dir(), folder() + "/copy"));
        MORTAR_TRY(add_learner());
        outcome_.leader_peak_bytes =
            MORTAR_TRY(brokers_.at(leader_id_.value)->peak_resident_bytes());
        outcome_.learner_peak_bytes = MORTAR_TRY(brokers_.back()->peak_resident_bytes());
        outcome_.memory_max_bytes =
            MORTAR_TRY(read_gauge(leader.admin_address(), "mortarmq_memory_max_bytes"));
        if (paced_ != nullptr) outcome_.errors = paced_->totals().errors;
        remove_cluster();
        return std::move(outcome_);
    }

  private:
    std::string folder() const { return workspace_.path() + "/" + name_; }

    Result<void> start() {
        progress_.show("starting three brokers");
        brokers_ = MORTAR_TRY(BrokerProcess::start_cluster(workspace_, options_.broker_program,
                                                           VOTERS, name_ + "/node"));
        cluster_ = MORTAR_TRY(wait_all_healthy(brokers_, START_PATIENCE));
        const client::TopicInfo topic =
            MORTAR_TRY(declare_topic(cluster_, "learner", options_.partitions));
        plan_.addresses = cluster_.addresses;
        plan_.topic_id = topic.topic_id;
        plan_.partition_count = topic.partition_count;
        plan_.rotates = topic.partition_count > CONNECTIONS;
        plan_.connections = CONNECTIONS;
        plan_.outstanding = OUTSTANDING;
        plan_.value_bytes = VALUE_BYTES;
        return {};
    }

    // The paced messages are the last of the data, so that the cluster holds exactly the size that was asked for.
    Result<void> fill() {
        const std::uint64_t count = options_.size_bytes / VALUE_BYTES;
        const std::unique_ptr<Load> full = MORTAR_TRY(Load::open(plan_));
        MORTAR_TRY(write(*full, outcome_.full, count / 2));
        const std::uint64_t left = count - count / 2;
        if (options_.load_percent == 0) return write(*full, outcome_.full, left);

        plan_.per_second = outcome_.paced_per_second =
            given_per_second_.value_or(std::max<std::uint64_t>(
                outcome_.full.total.per_second() * options_.load_percent / 100, 1));
        const auto duration_ms = static_cast<std::uint64_t>(options_.duration.to_ms());
        const std::uint64_t paced_count =
            std::clamp<std::uint64_t>(plan_.per_second * duration_ms / 1000, 1, left);
        Measured rest;
        MORTAR_TRY(write(*full, rest, left - paced_count));
        plan_.interrupted = &is_load_over_;
        paced_ = MORTAR_TRY(Load::open(plan_));
        return write(*paced_, outcome_.before, paced_count);
    }

    Result<void> write(Load& load, Measured& measured, std::uint64_t count) {
        const auto show = [this](std::uint64_t answered, Duration) {
            progress_.show(fmt::format("writing: {} of {} MiB",
                                       (written_count_ + answered) * VALUE_BYTES / MIB,
                                       options_.size_bytes / MIB));
        };
        const Round round = MORTAR_TRY(load.run(LOAD_PATIENCE, measured.latency, count, show));
        measured.add(round);
        written_count_ += round.count;
        return {};
    }

    Result<void> add_learner() {
        auto joining = MORTAR_TRY(BrokerProcess::start_joining(workspace_, options_.broker_program,
                                                               brokers_, name_ + "/learner"));
        brokers_.push_back(std::move(joining));
        MORTAR_TRY(brokers_.back()->wait_alive(START_PATIENCE));
        added_ns_ = now_ns();
        MORTAR_TRY(request_change());
        if (paced_ != nullptr) return watch_under_load();
        while (!is_in_sync_) {
            ::usleep(LOOK_INTERVAL_US);
            MORTAR_TRY(look(0));
        }
        return {};
    }

    Result<void> request_change() {
        requested_ns_ = now_ns();
        return add_node(cluster_, LEARNER_ID, brokers_.back()->peer_address());
    }

    // One run that is interrupted, because the schedule would begin anew with each further one.
    Result<void> watch_under_load() {
        Result<void> looked;
        const auto on_tick = [&](std::uint64_t answered, Duration elapsed) {
            outcome_.during.total = {answered, elapsed};
            if (!is_in_sync_) looked = look(answered);
            is_load_over_ = !looked.ok() || (is_in_sync_ && answered > 0);
        };
        const Result<Round> ran =
            paced_->run(LOAD_PATIENCE, outcome_.during.latency, UINT64_MAX, on_tick);
        if (is_load_over_) return looked;
        return ran.ok() ? make_error(ErrorCode::TIMED_OUT, "the load has ended") : ran.error();
    }

    // answered: messages since the node was added.
    Result<void> look(std::uint64_t answered) {
        BrokerProcess& joining = *brokers_.back();
        if (joining.ended()) {
            return make_error(ErrorCode::IO_ERROR,
                              "the learner ended; its log says:\n" + joining.log_tail());
        }
        const auto gib = static_cast<std::int64_t>(options_.size_bytes / GIB);
        if (now_ns() - added_ns_ > (IN_SYNC_PATIENCE + IN_SYNC_PATIENCE_PER_GIB * gib).ns)
            return make_error(ErrorCode::TIMED_OUT, "the learner is not in sync");
        const Result<LeaderView> view = ask_leader(cluster_);
        if (!view.ok()) return {};
        const auto member = std::ranges::find(view->members, LEARNER_ID, &LeaderView::Member::id);
        // The election that begins a change can fail.
        if (member == view->members.end())
            return now_ns() - requested_ns_ > REQUEST_AGAIN.ns ? request_change() : Result<void>();
        is_in_sync_ = member->has_caught_up;
        leader_id_ = view->leader_id;
        outcome_.learned = {(written_count_ + answered) * VALUE_BYTES,
                            Duration{now_ns() - added_ns_}};
        progress_.show(fmt::format("the learner has copied for {} s, and lacks about {} MiB",
                                   outcome_.learned.elapsed.to_ms() / 1000,
                                   member->missing_bytes / MIB));
        return {};
    }

    // A second run needs the disk space.
    void remove_cluster() {
        for (const auto& broker : brokers_)
            broker->kill();
        std::error_code ignored;
        std::filesystem::remove_all(folder(), ignored);
    }

    Workspace& workspace_;
    const LearnerOptions& options_;
    std::string name_;
    std::optional<std::uint64_t> given_per_second_;
    Progress progress_;
    std::vector<std::unique_ptr<BrokerProcess>> brokers_;  // by node id
    Cluster cluster_;
    std::atomic<bool> is_load_over_ = false;
    LoadPlan plan_;
    std::unique_ptr<Load> paced_;  // null without producers
    std::uint64_t written_count_ = 0;
    std::int64_t added_ns_ = 0;
    std::int64_t requested_ns_ = 0;
    bool is_in_sync_ = false;
    NodeId leader_id_;
    Outcome outcome_;
};

std::uint64_t ms_of(const Round& round) {
    return std::max<std::uint64_t>(static_cast<std::uint64_t>(round.elapsed.to_ms()), 1);
}

// Round::per_second overflows beyond 17 GiB.
std::uint64_t bytes_per_second(const Round& round) {
    return round.count * 1000 / ms_of(round);
}

std::string copy_text(const char* who, const Round& round) {
    return fmt::format("{}: {} MiB in {} ms, {} MiB a second", who, round.count / MIB, ms_of(round),
                       bytes_per_second(round) / MIB);
}

void add_rates(Report& report, const Outcome& outcome) {
    const std::uint64_t plain = bytes_per_second(outcome.plain_copy);
    const std::uint64_t learned = bytes_per_second(outcome.learned);
    const std::uint64_t ratio = percent_of(learned, plain);
    report.figures.push_back(
        {"plain_copy_ms", ms_of(outcome.plain_copy), copy_text("plain copy", outcome.plain_copy)});
    report.figures.push_back({"plain_copy_bytes", outcome.plain_copy.count, {}});
    report.figures.push_back(
        {"in_sync_ms", ms_of(outcome.learned), copy_text("learner", outcome.learned)});
    report.figures.push_back({"learned_bytes", outcome.learned.count, {}});
    report.figures.push_back({"over_plain_copy_percent", ratio, {}});
    report.bars.push_back({"the learner's rate over the plain copy's",
                           ratio >= OVER_PLAIN_COPY_PERCENT_MIN,
                           fmt::format("{} (at least {})", ratio_text(ratio),
                                       ratio_text(OVER_PLAIN_COPY_PERCENT_MIN))});
}

void add_memory(Report& report, const char* who, std::uint64_t peak_bytes,
                std::uint64_t bytes_max) {
    report.figures.push_back({fmt::format("{}_peak_resident_bytes", who), peak_bytes, {}});
    report.bars.push_back({fmt::format("the {}'s peak resident memory", who),
                           peak_bytes <= bytes_max,
                           fmt::format("{} MiB (at most {})", peak_bytes / MIB, bytes_max / MIB)});
}

void add_producers(Report& report, const Outcome& outcome) {
    const std::uint64_t keeps =
        percent_of(outcome.during.total.per_second(), outcome.before.total.per_second());
    report.measured.push_back(outcome.before);
    report.measured.push_back(outcome.during);
    report.figures.push_back({"paced_per_second", outcome.paced_per_second, {}});
    report.figures.push_back({"producers_percent", keeps, {}});
    report.bars.push_back({"the producers' rate over their rate before",
                           keeps >= PRODUCERS_KEEP_PERCENT_MIN,
                           fmt::format("{} (at least {})", ratio_text(keeps),
                                       ratio_text(PRODUCERS_KEEP_PERCENT_MIN))});
}

void add_scaling(Report& report, const Outcome& whole, const Outcome& tenth) {
    const std::uint64_t ratio = percent_of(ms_of(whole.learned), ms_of(tenth.learned));
    report.figures.push_back({"tenth_in_sync_ms", ms_of(tenth.learned),
                              copy_text("learner, a tenth of the data", tenth.learned)});
    report.figures.push_back({"over_tenth_percent", ratio, {}});
    report.bars.push_back(
        {"the time over that for a tenth of the data", ratio <= OVER_TENTH_PERCENT_MAX,
         fmt::format("{} (at most {})", ratio_text(ratio), ratio_text(OVER_TENTH_PERCENT_MAX))});
}

}  // namespace

Result<Report> learner(Workspace& workspace, const LearnerOptions& options) {
    Report report;
    report.facts.emplace_back("load_average", load_average());
    report.facts.emplace_back("size_mib", std::to_string(options.size_bytes / MIB));
    report.facts.emplace_back("partitions", std::to_string(options.partitions));
    report.facts.emplace_back("load_percent", std::to_string(options.load_percent));
    const Outcome whole = MORTAR_TRY(LearnerRun(workspace, options, "whole", std::nullopt).run());
    report.measured.push_back(whole.full);
    report.errors = whole.errors;
    add_rates(report, whole);
    report.figures.push_back({"memory_max_bytes", whole.memory_max_bytes, {}});
    add_memory(report, "leader", whole.leader_peak_bytes, whole.memory_max_bytes);
    add_memory(report, "learner", whole.learner_peak_bytes, whole.memory_max_bytes);
    if (options.load_percent > 0) add_producers(report, whole);
    if (!options.measures_tenth) return report;

    LearnerOptions smaller = options;
    smaller.size_bytes /= 10;
    const Outcome tenth =
        MORTAR_TRY(LearnerRun(workspace, smaller, "tenth", whole.paced_per_second).run());
    add_scaling(report, whole, tenth);
    return report;
}

}  // namespace mortar::bench
