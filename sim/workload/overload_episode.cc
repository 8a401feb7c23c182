// For longer than any request may wait, the links between the brokers are slow, and Kafka producers with batches of very
// different sizes offer far more than they carry. All other clients and the random faults go on. Checker 79 judges the shares.
#include "core/base/assert.h"
#include "core/fiber/group.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/workload/kafka_episode.h"

namespace mortar::sim {
namespace {

class OverloadEpisode final : public KafkaEpisode {
  public:
    OverloadEpisode(RunState& state, std::shared_ptr<KafkaProgress> progress)
        : KafkaEpisode(state, "overload", std::move(progress)) {
        state.checkers.push_back(make_kafka_turn_checker({TOPIC, 0}, state.violations));
    }

  private:
    static constexpr const char* TOPIC = "overloaded";
    static constexpr Duration DURATION = seconds(14);
    // The leader admits at least 256 KiB, and the large batches together are five times that.
    static constexpr std::array<std::size_t, 5> BATCH_BYTES = {100, 4'000, 20'000, 48'000, 96'000};
    static constexpr std::size_t LARGE_PRODUCER_COUNT = 14;

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(create_topic(fiber, TOPIC, 1));
        const Duration spare = state_.faults_end - state_.world.now() - DURATION;
        if (spare > Duration())
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, spare.to_ms()))));
        ends_at_ = std::min(state_.world.now() + DURATION, state_.faults_end);
        slow_down_links();
        for (std::size_t i = 0; i + 1 < BATCH_BYTES.size() + LARGE_PRODUCER_COUNT; ++i) {
            const std::size_t bytes = BATCH_BYTES.at(std::min(i, BATCH_BYTES.size() - 1));
            producers_.spawn("app.overload",
                             [this, bytes](Fiber& own) { keep_producing(own, bytes); });
        }
        MORTAR_TRY(producers_.join(fiber));
        if (failure_) return *failure_;
        return delete_topic(fiber, TOPIC);
    }

    void slow_down_links() {
        state_.tell("the links between the brokers are overloaded");
        SimNetwork& network = state_.world.network();
        const PathFault slow{.latency = milliseconds(2), .bytes_per_ms = rng_.between(100, 250)};
        for (const auto& from : state_.brokers) {
            for (const auto& to : state_.brokers) {
                if (from == to) continue;
                const PathFaultId id = network.break_path(from->node(), to->node(), slow);
                state_.world.at(ends_at_, [&network, id] { network.heal_path(id); });
            }
        }
    }

    void keep_producing(Fiber& fiber, std::size_t bytes) {
        KafkaRoute route(rng_, state_.brokers.size());
        KafkaConnection connection(node_, rng_);
        const Duration timeout = seconds(rng_.one_in(2) ? 2 : 9);
        while (state_.world.now() < ends_at_ && !failure_) {
            Result<void> sent = connection.is_open()
                                    ? produce(fiber, connection, bytes, timeout)
                                    : route.connect_to_leader(fiber, connection, TOPIC);
            if (sent.ok()) continue;
            if (sent.is(ErrorCode::DAMAGED) || sent.is(ErrorCode::MALFORMED_PAYLOAD))
                failure_ = sent.error();
            route.on_error(sent.error());
            connection.close();
            if (!sleep(fiber, milliseconds(rng_.between(100, 500))).ok()) return;
        }
    }

    // A batch that fails is not sent again.
    Result<void> produce(Fiber& fiber, KafkaConnection& connection, std::size_t bytes,
                         Duration timeout) {
        const kafka_wire::Batch batch{
            .records = {{"", next_value().append(bytes, '.'),
                         static_cast<std::int64_t>(node_.clock().wall_unix_ms())}}};
        const kafka_wire::ProduceRequest request{{},
                                                 -1,
                                                 static_cast<std::int32_t>(timeout.to_ms()),
                                                 {{TOPIC, {{0, kafka_wire::encode_batch(batch)}}}}};
        const MonoTime sent_at = state_.world.now();
        const auto response = MORTAR_TRY(connection.call(fiber, request, timeout));
        MORTAR_TRY(check("Produce", kafka_wire::first_error_in(response)));
        MORTAR_SOMETIMES(state_.world.now() - sent_at > seconds(1),
                         "overload: a batch is stored after a long wait");
        // Even the smallest producer is no busy loop on a link that has recovered.
        return sleep(fiber, milliseconds(20));
    }

    MonoTime ends_at_;
    std::optional<Error> failure_;
    Group producers_{node_.scheduler()};
};

}  // namespace

std::unique_ptr<Episode> make_overload_episode(RunState& state,
                                               std::shared_ptr<KafkaProgress> progress) {
    return std::make_unique<OverloadEpisode>(state, std::move(progress));
}

}  // namespace mortar::sim
