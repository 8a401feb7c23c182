#include "sim/serve/outside_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <utility>

#include "sim/base/phases.h"
#include "sim/handler/raise_format.h"
#include "sim/serve/unacknowledged.h"
#include "sim/state/checker_allowances.h"
#include "sim/state/run_state.h"

namespace mortar::sim {
namespace {

constexpr Duration SERVE_TICK = milliseconds(1);
// A larger backlog is dropped: catching up would run the brokers' timeouts faster than the clients'.
constexpr Duration SERVE_LAG_MAX = milliseconds(50);
constexpr Duration FORMAT_PATIENCE = seconds(4);
// A rolling restart takes its duration once for each broker.
constexpr std::int64_t FAULT_DURATIONS_MAX = 4;

template <class RealClock>
Duration real_time() {
    const auto now = RealClock::now().time_since_epoch();
    return Duration{std::chrono::duration_cast<std::chrono::nanoseconds>(now).count()};
}

class OutsideClients : public Clients, private EventTarget {
  public:
    OutsideClients(RunState& state, const ServedPorts& ports, const ServeOptions& options,
                   std::function<bool()> is_interrupted)
        : state_(state),
          options_(options),
          node_(state.world.add_node("clients")),
          gateway_(node_, ports),
          real_end_(real_time<std::chrono::steady_clock>() + options.duration),
          is_interrupted_(std::move(is_interrupted)) {
        const Duration wall = real_time<std::chrono::system_clock>() - SETUP;
        state.world.set_wall_start_unix_ms(static_cast<std::uint64_t>(wall.to_ms()));
        state.checkers.insert(state.checkers.begin(), std::make_unique<CheckerAllowances>(state));
        if (state.options.trace != nullptr)
            state.checkers.push_back(make_unacknowledged_finder(state, gateway_));
        // Leader hints and Kafka's metadata name these addresses.
        for (const auto& broker : state.brokers) {
            broker->configure = [&ports, options, index = broker->index()](BrokerOptions& node) {
                node.compaction = {};
                Config& config = node.config;
                for (std::size_t i = 0; i < config.peers.size() && ports.native.size() > 1; ++i)
                    config.peers[i].client_addr = ports.native[i]->address();
                if (!ports.kafka.empty()) config.advertise_kafka = ports.kafka[index]->address();
                config.allows_anonymous = !options.needs_token();
                if (options.is_test) config.partition_default_count = 1;
            };
        }
    }

    void start(RunControl control) override {
        control_ = std::move(control);
        real_due_ = real_time<std::chrono::steady_clock>();
        state_.world.schedule(state_.world.now(), *this, 0);
    }
    std::vector<SimNode*> nodes() const override { return {}; }

    bool holds_run_open() const override { return is_serving_; }
    bool drains_groups() const override { return false; }
    bool producers_done() const override { return true; }
    bool all_groups_joined() const override { return true; }
    std::vector<std::string> groups() const override { return {}; }
    std::vector<std::string> failures() const override { return {}; }
    void finish_consumers() override {}
    bool consumers_done() const override { return true; }
    void on_run_ended() override { gateway_.close(); }

  private:
    void on_event(std::uint64_t) override {
        const std::string reason = reason_to_stop();
        if (!reason.empty()) return stop_serving(reason);
        if (state_.world.now() >= state_.faults_end && !std::exchange(has_told_faults_end_, true))
            fmt::print(stderr, "sim: the faults have ended; the cluster keeps serving\n");
        wait_for_real_time();
        // A test must not meet a cluster that lacks the features of its format.
        if (has_format() || !options_.is_test) gateway_.accept_waiting();
        state_.world.schedule(state_.world.now() + SERVE_TICK, *this, 0);
    }

    // Starts to raise the format if the first election has not.
    bool has_format() {
        has_format_ =
            has_format_ || std::ranges::any_of(state_.brokers, [this](const auto& broker) {
                return broker->is_ready() &&
                       broker->broker()->catalog().format() >= initial_format(state_.params);
            });
        if (has_format_ || state_.world.now() < MonoTime{} + FORMAT_PATIENCE ||
            std::exchange(is_raising_format_, true))
            return has_format_;
        node_.scheduler().spawn("app.operator", [this](Fiber& fiber) {
            const client::ClientEnv env = client::client_env(node_.env());
            client::Link link(env, {client_addresses(state_.brokers.size()),
                                    options_.needs_token() ? CLIENT_TOKEN : ""});
            link.start();
            (void)raise_format(fiber, env, link);
            link.close(fiber);
        });
        return false;
    }

    void wait_for_real_time() {
        Duration now = real_time<std::chrono::steady_clock>();
        real_due_ = real_due_ + SERVE_TICK;
        // The wall clocks do not lose the dropped time, because clients take due times from the real one.
        const std::int64_t dropped_ms = (now - SERVE_LAG_MAX - real_due_).to_ms();
        if (dropped_ms > 0) {
            real_due_ = real_due_ + milliseconds(dropped_ms);
            state_.world.set_wall_start_unix_ms(state_.world.wall_start_unix_ms() +
                                                static_cast<std::uint64_t>(dropped_ms));
        }
        do {
            gateway_.wait(std::max(Duration{}, real_due_ - now));
            now = real_time<std::chrono::steady_clock>();
        } while (now < real_due_);
    }

    std::string reason_to_stop() const {
        if (is_interrupted_()) return "interrupted";
        if (real_due_ >= real_end_) return "the time is up (--for)";
        if (gateway_.received_bytes() > SERVE_RECEIVED_BYTES_MAX)
            return fmt::format("clients sent more than {} MiB", SERVE_RECEIVED_BYTES_MAX >> 20);
        const Trace* trace = state_.options.trace;
        if (trace != nullptr && trace->events.size() > SERVE_TRACE_EVENTS_MAX)
            return fmt::format("the run has more than {} events", SERVE_TRACE_EVENTS_MAX);
        return "";
    }

    void stop_serving(const std::string& reason) {
        fmt::print(stderr, "sim: {}: closing the ports and checking the cluster\n", reason);
        is_serving_ = false;
        gateway_.close();
        control_.stop_faults();
        const MonoTime now = state_.world.now();
        MonoTime healed = now;
        for (const Fault& fault : state_.report.schedule) {
            if (fault.at <= now)
                healed = std::max(healed, fault.at + fault.duration * FAULT_DURATIONS_MAX);
        }
        state_.faults_end = std::min(state_.faults_end, healed);
        for (const auto& broker : state_.brokers)
            broker->node().clock().set_drift_ppm(0);
    }

    RunState& state_;
    const ServeOptions& options_;
    SimNode& node_;
    Gateway gateway_;
    RunControl control_;
    Duration real_due_;  // when the present simulated instant is due, on the steady clock
    Duration real_end_;
    std::function<bool()> is_interrupted_;
    bool is_serving_ = true;
    bool has_format_ = false;
    bool is_raising_format_ = false;
    bool has_told_faults_end_ = false;
};

}  // namespace

std::unique_ptr<Clients> make_outside_clients(RunState& state, const ServedPorts& ports,
                                              const ServeOptions& options,
                                              std::function<bool()> is_interrupted) {
    return std::make_unique<OutsideClients>(state, ports, options, std::move(is_interrupted));
}

}  // namespace mortar::sim
