// Probes: applications that keep publishing to themselves, so that a StallChecker can tell when nothing moves.
// One is behind a load balancer. The other is compared with the leader's health check.
#include <algorithm>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/checkers/stall_checker.h"
#include "sim/workload/balanced_net.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {
namespace {

class ProbeEpisode : public Episode {
  protected:
    ProbeEpisode(RunState& state, const std::string& name, const StallChecker::Rule& rule)
        : Episode(state, name),
          checker_(add_checker<StallChecker>(node_.clock(), rule, [this] { return must_move(); })),
          fibers_(node_.scheduler()) {}

    virtual bool must_move() const = 0;

    // Returns when messages flow again after the faults.
    Result<void> probe_through_faults(Fiber& fiber, Net& producer_net, Net& consumer_net,
                                      const client::LinkOptions& link) {
        MORTAR_TRY(create_topic(fiber, node_.name(), 1));
        producer_ = std::make_unique<client::Producer>(with_net(producer_net), link);
        producer_->start();
        client::ConsumerOptions options;
        options.topic = options.group = node_.name();
        options.waits_for_room = true;
        consumer_ = std::make_unique<client::Consumer>(with_net(consumer_net), link, options);
        consumer_->start();
        fibers_.spawn("app.probe.consumer", [this](Fiber& consuming) { consume(consuming); });
        checker_.start();
        while (faults_on())
            MORTAR_TRY(publish(fiber));
        return probe(fiber);
    }

    // Publishes until a new message has arrived. A single one could become a dead letter.
    Result<void> probe(Fiber& fiber) {
        MORTAR_TRY(publish(fiber));
        const Sequence first = published_;
        while (received_ < first)
            MORTAR_TRY(publish(fiber));
        return {};
    }

    Result<void> finish(Fiber& fiber) {
        checker_.stop();
        producer_->close(fiber);
        consumer_->close(fiber);
        MORTAR_TRY(fibers_.join(fiber));
        return delete_topic(fiber, node_.name());
    }

    // What /healthz of the leader says; nothing if no broker that could respond leads.
    std::optional<HealthStatus> leader_health() const {
        for (const auto& broker : state_.brokers) {
            if (!broker->node().paused() && broker->replica_view().is_leader)
                return broker->broker()->node_status().health;
        }
        return std::nullopt;
    }

  private:
    client::ClientEnv with_net(Net& net) const {
        return {env_.clock, env_.scheduler, net, env_.rng, env_.log};
    }

    Result<void> publish(Fiber& fiber) {
        Result<client::Published> published =
            producer_->publish(fiber, node_.name(), "", next_value());
        if (published.is(ErrorCode::TIMED_OUT)) return {};
        published_ = MORTAR_TRY(std::move(published)).sequence;
        checker_.on_published();
        return sleep(fiber, milliseconds(rng_.between(100, 500)));
    }

    void consume(Fiber& fiber) {
        while (true) {
            const Result<client::Message> message = consumer_->next(fiber);
            if (!message.ok()) return;
            received_ = std::max(received_, message->sequence);
            checker_.on_received();
            consumer_->ack(*message);
        }
    }

    StallChecker& checker_;
    Group fibers_;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
    Sequence published_;
    Sequence received_;
};

class BalancerEpisode final : public ProbeEpisode {
  public:
    explicit BalancerEpisode(RunState& state)
        : ProbeEpisode(state, "balanced",
                       {"one address of a load balancer is enough", seconds(15), seconds(30)}),
          producer_net_(env_, client_addresses(state.brokers.size()),
                        std::bind_front(&BalancerEpisode::is_voter, this)),
          consumer_net_(env_, client_addresses(state.brokers.size()),
                        std::bind_front(&BalancerEpisode::is_voter, this)) {}

  private:
    // The balancer checks /readyz, which only voters pass.
    bool is_voter(std::size_t broker) const { return state_.view.present_voters()[broker]; }
    bool must_move() const override { return !faults_on() && leader_health().has_value(); }

    Result<void> run(Fiber& fiber) override {
        constexpr int RESET_COUNT = 2;
        client::LinkOptions link = link_options();
        link.addresses = {BALANCER_ADDRESS};
        MORTAR_TRY(probe_through_faults(fiber, producer_net_, consumer_net_, link));
        // The balancer restarts, so that the clients have to find the leader even after gentle faults.
        for (int i = 0; i < RESET_COUNT; ++i) {
            state_.world.after({}, [this] { reset_connections(); });
            MORTAR_TRY(sleep(fiber, milliseconds(1)));
            MORTAR_TRY(probe(fiber));
        }
        return finish(fiber);
    }

    void reset_connections() {
        SimNetwork& network = state_.world.network();
        for (const std::uint64_t connection : network.connections(node_.name()))
            network.reset(connection, rng_);
    }

    BalancedNet producer_net_;
    BalancedNet consumer_net_;
};

class HealthEpisode final : public ProbeEpisode {
  public:
    explicit HealthEpisode(RunState& state)
        : ProbeEpisode(
              state, "health",
              {"nothing stalls while the leader's health check passes", seconds(10), seconds(25)}) {
    }

  private:
    bool must_move() const override {
        const auto is_reachable = [this](const auto& broker) {
            return is_clear(node_, broker->node()) && is_clear(broker->node(), node_);
        };
        return leader_health() == HealthStatus::HEALTHY &&
               std::ranges::all_of(state_.brokers, is_reachable) && !has_recent_reset();
    }

    bool is_clear(const SimNode& from, const SimNode& to) const {
        const PathFault path = state_.world.network().path(from, to);
        return !path.is_blocked && path.latency == Duration{} && path.bytes_per_ms == 0 &&
               path.crawls_above_bytes == 0;
    }

    // It may have silenced a connection of the probe, which no broker can know.
    bool has_recent_reset() const {
        const MonoTime now = state_.world.now();
        return std::ranges::any_of(state_.report.schedule, [now](const Fault& fault) {
            return fault.at <= now && now <= fault.at + VIEW_EVERY && fault.family == "reset";
        });
    }

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(probe_through_faults(fiber, env_.net, env_.net, link_options()));
        return finish(fiber);
    }
};

}  // namespace

std::unique_ptr<Episode> make_balancer_episode(RunState& state) {
    return std::make_unique<BalancerEpisode>(state);
}

std::unique_ptr<Episode> make_health_episode(RunState& state) {
    return std::make_unique<HealthEpisode>(state);
}

}  // namespace mortar::sim
