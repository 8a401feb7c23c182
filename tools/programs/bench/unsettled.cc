#include "tools/programs/bench/unsettled.h"

#include <fmt/format.h>
#include <algorithm>

#include "core/base/assert.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/cluster.h"
#include "tools/programs/bench/load.h"
#include "tools/programs/bench/member.h"

namespace mortar::bench {
namespace {

constexpr const char* TOPIC = "unsettled";
constexpr Duration START_PATIENCE = seconds(60);
constexpr Duration FILL_PATIENCE = seconds(3600);
constexpr Duration PULL_WAIT = seconds(1);
constexpr std::uint16_t CREDIT_COUNT = 65'535;
constexpr std::uint32_t CREDIT_BYTES = 64u << 20;
// None becomes a dead letter meanwhile.
constexpr std::uint64_t ATTEMPTS_MAX = 1000;
// No lease ends during a run.
constexpr std::uint64_t LEASE_MS = 3'600'000;
constexpr std::size_t VALUE_BYTES = 16;
// Acknowledged first, so that what any traffic takes of memory is not counted.
constexpr std::uint16_t WARM_UP_COUNT = 50'000;
// Each member finds new messages behind those that wait.
constexpr std::uint64_t SPARE_COUNT = WARM_UP_COUNT + 50'000;

constexpr int SINGLE_ROUNDS = 1000;
constexpr int MANY_ROUNDS = 8;
constexpr std::uint16_t MANY_COUNT = 500;
// The lowest messages stay in flight until the timing begins; then every second one is requeued. A PULL returns the lowest
// first, so every run times the same scattered retries, whichever backoffs end meanwhile.
constexpr std::uint16_t HELD_COUNT = 2 * (SINGLE_ROUNDS + MANY_ROUNDS * MANY_COUNT);

struct Level {
    explicit Level(std::uint64_t of)
        : count(of),
          pull{fmt::format("{}: PULL of 1", of), {}, {}},
          ack{fmt::format("{}: ACK of 1", of), {}, {}},
          pull_many{fmt::format("{}: PULL of {}", of, MANY_COUNT), {}, {}},
          ack_many{fmt::format("{}: ACK of {}", of, MANY_COUNT), {}, {}} {}

    std::uint64_t count;
    Measured pull;
    Measured ack;
    Measured pull_many;
    Measured ack_many;
    std::uint64_t memory_bytes = 0;
    std::uint64_t restart_ms = 0;
};

std::uint64_t median_ns(const Measured& measured) {
    constexpr std::uint64_t HALF = 500;
    return measured.latency.percentile_ns(HALF);
}

class UnsettledRun {
  public:
    UnsettledRun(Workspace& workspace, const UnsettledOptions& options)
        : workspace_(workspace), options_(options) {}

    Result<Report> run() {
        MORTAR_TRY(start());
        for (const std::uint64_t part : {100u, 10u, 1u})
            levels_.push_back(MORTAR_TRY(measure(options_.count_max / part)));
        return report();
    }

  private:
    Result<void> start() {
        progress_.show("publishing");
        broker_ = MORTAR_TRY(BrokerProcess::start(
            workspace_, options_.broker_program, "broker",
            {{"delivery_max_attempts", ATTEMPTS_MAX}, {"delivery_lease_ms", LEASE_MS}}));
        MORTAR_TRY(broker_->wait_healthy(START_PATIENCE));
        cluster_.addresses = {broker_->client_address()};
        topic_id_ = MORTAR_TRY(declare_topic(cluster_, TOPIC, 1)).topic_id;
        LoadPlan plan;
        plan.addresses = cluster_.addresses;
        plan.topic_id = topic_id_;
        plan.connections = 8;
        plan.outstanding = OUTSTANDING_MAX;
        plan.value_bytes = VALUE_BYTES;
        const auto load = MORTAR_TRY(Load::open(plan));
        Histogram ignored;
        MORTAR_TRY(load->run(FILL_PATIENCE, ignored, options_.count_max + SPARE_COUNT));
        return {};
    }

    Result<Level> measure(std::uint64_t count) {
        const std::string group = fmt::format("group-{}", count);
        Level level(count);
        MORTAR_TRY(restart());
        std::unique_ptr<Member> member = MORTAR_TRY(join(group));
        const std::vector<Delivered> warm_up = MORTAR_TRY(take(*member, WARM_UP_COUNT));
        MORTAR_TRY(member->ack(warm_up));
        const std::vector<Delivered> held = MORTAR_TRY(hold(*member));
        const std::uint64_t before_bytes = MORTAR_TRY(broker_->resident_bytes());
        MORTAR_TRY(fail_many(*member, held.back().sequence, count));
        const std::uint64_t after_bytes = MORTAR_TRY(broker_->resident_bytes());
        level.memory_bytes = after_bytes - std::min(after_bytes, before_bytes);
        std::vector<Delivered> retries;
        for (std::size_t i = 0; i < held.size(); i += 2)
            retries.push_back(held[i]);
        MORTAR_TRY(member->fail(retries, wire::NackReason::REQUEUE));
        MORTAR_TRY(time_each(*member, 1, SINGLE_ROUNDS, level.pull, level.ack));
        MORTAR_TRY(time_each(*member, MANY_COUNT, MANY_ROUNDS, level.pull_many, level.ack_many));
        if (last_timed_ != retries.back().sequence) {
            return make_error(ErrorCode::INTERNAL,
                              "the broker delivered other messages before the requeued ones, so "
                              "the timings are not comparable");
        }

        std::vector<std::uint64_t> took_ms;
        for (std::size_t i = 0; i < options_.restarts; ++i) {
            progress_.show(fmt::format("{} unsettled: restart {}", count, i + 1));
            member = nullptr;
            const std::int64_t began_ns = now_ns();
            MORTAR_TRY(restart());
            member = MORTAR_TRY(join(group));
            MORTAR_TRY(take(*member, 1));
            took_ms.push_back(static_cast<std::uint64_t>(Duration{now_ns() - began_ns}.to_ms()));
        }
        level.restart_ms = median(std::move(took_ms));
        member = nullptr;
        MORTAR_TRY(drop_group(cluster_, group));
        return level;
    }

    Result<void> restart() {
        broker_->kill();
        MORTAR_TRY(broker_->start_again());
        MORTAR_TRY(broker_->wait_healthy(START_PATIENCE));
        return {};
    }

    Result<std::unique_ptr<Member>> join(const std::string& group) {
        MemberPlan plan;
        plan.address = broker_->client_address();
        plan.group = group;
        plan.topic_id = topic_id_;
        plan.credit_count = CREDIT_COUNT;
        plan.credit_bytes = CREDIT_BYTES;
        return Member::join(plan);
    }

    static Result<std::vector<Delivered>> hold(Member& member) {
        std::vector<Delivered> held;
        while (held.size() < HELD_COUNT) {
            const auto wanted = static_cast<std::uint16_t>(HELD_COUNT - held.size());
            const std::vector<Delivered> messages = MORTAR_TRY(take(member, wanted));
            held.insert(held.end(), messages.begin(), messages.end());
        }
        return held;
    }

    // Messages whose pause is over come first, and fail again.
    Result<void> fail_many(Member& member, Sequence behind, std::uint64_t count) {
        for (std::uint64_t touched = 0; touched < count;) {
            progress_.show(fmt::format("{} unsettled: {} %", count, touched * 100 / count));
            const auto wanted = std::min<std::uint64_t>(count - touched, CREDIT_COUNT);
            const std::vector<Delivered> messages =
                MORTAR_TRY(take(member, static_cast<std::uint16_t>(wanted)));
            MORTAR_TRY(member.fail(messages));
            for (const Delivered& message : messages)
                touched = std::max(touched, sequence_distance(behind, message.sequence));
        }
        return {};
    }

    Result<void> time_each(Member& member, std::uint16_t count, int rounds, Measured& pulls,
                           Measured& acks) {
        for (int i = 0; i < rounds; ++i) {
            const std::int64_t asked_ns = now_ns();
            const std::vector<Delivered> messages = MORTAR_TRY(take(member, count));
            const std::int64_t got_ns = now_ns();
            MORTAR_TRY(member.ack(messages));
            last_timed_ = messages.back().sequence;
            const auto add = [&messages](Measured& to, std::int64_t took_ns) {
                to.latency.add(static_cast<std::uint64_t>(took_ns));
                to.add({messages.size(), Duration{took_ns}});
            };
            add(pulls, got_ns - asked_ns);
            add(acks, now_ns() - got_ns);
        }
        return {};
    }

    static Result<std::vector<Delivered>> take(Member& member, std::uint16_t count) {
        std::vector<Delivered> messages = MORTAR_TRY(member.pull(count, PULL_WAIT));
        if (messages.empty()) return make_error(ErrorCode::TIMED_OUT, "a PULL brought nothing");
        return messages;
    }

    Report report() {
        Report report;
        report.facts.emplace_back("load_average", load_average_);
        const Level& least = levels_.front();
        const Level& most = levels_.back();
        const auto add_flat = [&report](const char* name, const Measured& few,
                                        const Measured& many) {
            const std::uint64_t allowed_ns =
                median_ns(few) * COST_RATIO_MAX +
                static_cast<std::uint64_t>(microseconds(COST_SLACK_US).ns);
            const auto text = [](std::uint64_t ns) {
                return microseconds_text(static_cast<std::int64_t>(ns));
            };
            report.bars.push_back(
                {name, median_ns(many) <= allowed_ns,
                 fmt::format("{} (at most {})", text(median_ns(many)), text(allowed_ns))});
        };
        add_flat("PULL of 1", least.pull, most.pull);
        add_flat("ACK of 1", least.ack, most.ack);
        add_flat("PULL of many", least.pull_many, most.pull_many);
        add_flat("ACK of many", least.ack_many, most.ack_many);
        const std::uint64_t restart_ms_max = least.restart_ms + RESTART_SLACK_MS;
        report.bars.push_back({"restart", most.restart_ms <= restart_ms_max,
                               fmt::format("{} ms (at most {})", most.restart_ms, restart_ms_max)});
        const std::uint64_t each_bytes = most.memory_bytes / most.count;
        report.bars.push_back(
            {"memory", each_bytes <= MEMORY_BYTES_MAX,
             fmt::format("{} bytes a message (at most {})", each_bytes, MEMORY_BYTES_MAX)});
        for (const Level& level : levels_) {
            const std::string key = fmt::format("unsettled_{}", level.count);
            report.figures.push_back(
                {key + "_restart_ms", level.restart_ms,
                 fmt::format("{:>8} unsettled: {:>3} MiB more memory, the next message {} ms after "
                             "a restart",
                             level.count, level.memory_bytes >> 20, level.restart_ms)});
            report.figures.push_back({key + "_memory_bytes", level.memory_bytes, {}});
            for (const Measured* one : {&level.pull, &level.ack, &level.pull_many, &level.ack_many})
                report.measured.push_back(*one);
        }
        return report;
    }

    Workspace& workspace_;
    const UnsettledOptions& options_;
    Progress progress_;
    const std::string load_average_ = load_average();
    std::unique_ptr<BrokerProcess> broker_;
    Cluster cluster_;
    TopicId topic_id_;
    Sequence last_timed_;
    std::vector<Level> levels_;
};

}  // namespace

Result<Report> unsettled(Workspace& workspace, const UnsettledOptions& options) {
    return UnsettledRun(workspace, options).run();
}

}  // namespace mortar::bench
