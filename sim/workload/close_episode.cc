// Short-lived clients that are closed at a random moment, while other fibers publish, wait for messages or run a handler.
// Some are cut off from all brokers shortly before.
#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/checkers/close_checker.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {
namespace {

class CloseEpisode final : public Episode {
  public:
    explicit CloseEpisode(RunState& state)
        : Episode(state, TOPIC),
          checker_(add_checker<CloseChecker>(node_.clock())),
          fibers_(node_.scheduler()) {}

  private:
    static constexpr const char* TOPIC = "closing";
    static constexpr Duration HANDLER_MAX = milliseconds(100);

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(create_topic(fiber, TOPIC, 2));
        do {
            open();
            MORTAR_TRY(sleep(fiber, draw_time(seconds(2))));
            if (rng_.one_in(4)) cut_off();
            MORTAR_TRY(sleep(fiber, draw_time(seconds(1))));
            MORTAR_TRY(close(fiber));
        } while (faults_on());
        return delete_topic(fiber, TOPIC);
    }

    // Often so short that it ends within a handshake or a commit.
    Duration draw_time(Duration longest) {
        return microseconds(rng_.between(0, rng_.one_in(3) ? 3'000 : longest.to_us()));
    }

    void open() {
        client::ProducerOptions producing;
        producing.idempotent = !rng_.one_in(4);
        if (rng_.one_in(2)) producing.buffered_count_max = 2;
        if (rng_.one_in(4)) producing.delivery_timeout = milliseconds(300);
        producer_ = std::make_unique<client::Producer>(env_, link_options(), producing);
        producer_->start();
        client::ConsumerOptions consuming;
        consuming.topic = consuming.group = TOPIC;
        consuming.waits_for_room = true;
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), consuming);
        consumer_->start();
        fibers_.spawn("app.closing.publisher", [this](Fiber& fiber) { publish(fiber); });
        fibers_.spawn("app.closing.handler", [this](Fiber& fiber) { consume(fiber); });
    }

    void publish(Fiber& fiber) {
        while (true) {
            std::string value = next_value();
            const std::uint64_t digest =
                payload_digest(nullptr, 0, as_byte_span(value).data(), value.size());
            checker_.on_call(digest);
            const Result<void> accepted =
                producer_->publish_async(fiber, TOPIC, "", std::move(value),
                                         [this, digest](const Result<client::Published>& result) {
                                             checker_.on_result(digest, result);
                                         });
            checker_.on_returned(digest, accepted);
            if (accepted.is(ErrorCode::CONNECTION_CLOSED)) return;
            if (!sleep(fiber, draw_time(HANDLER_MAX)).ok()) return;
        }
    }

    void consume(Fiber& fiber) {
        while (true) {
            const Result<client::Message> message = consumer_->next(fiber);
            if (!message.ok()) return;
            is_handling_ = true;
            if (!sleep(fiber, draw_time(HANDLER_MAX)).ok()) return;
            is_handling_ = false;
            if (rng_.one_in(4)) {
                (void)consumer_->ack_and_wait(fiber, *message);
            } else {
                consumer_->ack(*message);
            }
        }
    }

    void cut_off() {
        PathFault blocked;
        blocked.is_blocked = true;
        SimNetwork& network = state_.world.network();
        for (const auto& broker : state_.brokers) {
            broken_.push_back(network.break_path(node_, broker->node(), blocked));
            broken_.push_back(network.break_path(broker->node(), node_, blocked));
        }
    }

    Result<void> close(Fiber& fiber) {
        MORTAR_SOMETIMES(is_handling_, "closing: a handler is running");
        MORTAR_SOMETIMES(producer_->unresolved_count() > 0, "closing: publishes are unconfirmed");
        const Duration limit = draw_time(seconds(1));
        const MonoTime settle_by = after(limit / 2);
        const MonoTime deadline = after(limit);
        const bool consumer_is_first = rng_.one_in(2);
        if (consumer_is_first) consumer_->close(fiber, settle_by, deadline);
        (void)producer_->flush(fiber, deadline);
        producer_->close(fiber);
        if (!consumer_is_first) consumer_->close(fiber, settle_by, deadline);
        checker_.on_closed(deadline);
        // The application's own fibers end at their next call.
        MORTAR_TRY(sleep(fiber, HANDLER_MAX + milliseconds(1)));
        checker_.on_leftovers(node_.scheduler().fiber_count() - 1,
                              state_.world.network().open_handles(node_));
        fibers_.cancel_and_join(fiber);
        for (const PathFaultId id : std::exchange(broken_, {}))
            state_.world.network().heal_path(id);
        return {};
    }

    CloseChecker& checker_;
    Group fibers_;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
    std::vector<PathFaultId> broken_;
    bool is_handling_ = false;
};

}  // namespace

std::unique_ptr<Episode> make_close_episode(RunState& state) {
    return std::make_unique<CloseEpisode>(state);
}

}  // namespace mortar::sim
