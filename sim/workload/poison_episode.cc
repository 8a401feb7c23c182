// A worker whose handler throws at one message, and which is also closed with messages in hand and prefetched.
// Each round has a topic of its own. The last one begins after the faults, so that its failures can be counted exactly.
#include <fmt/format.h>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/checkers/poison_checker.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {
namespace {

class PoisonEpisode final : public Episode {
  public:
    explicit PoisonEpisode(RunState& state)
        : Episode(state, "poison"), checker_(add_checker<PoisonChecker>(node_.clock())) {}

  private:
    // More attempts would take minutes of backoff, so the handler then rejects the message.
    static constexpr std::uint64_t ATTEMPTS_AWAITED_MAX = 5;
    static constexpr std::uint64_t REJECTED_AT_FAILURE = 2;

    Result<void> run(Fiber& fiber) override {
        bool is_last = false;
        for (int number = 1; !is_last; ++number) {
            is_last = !faults_on();
            topic_ = fmt::format("poison{}", number);
            MORTAR_TRY(create_topic(fiber, topic_, 1));
            MORTAR_TRY(run_round(fiber, is_last));
            MORTAR_TRY(delete_topic(fiber, topic_));
        }
        return {};
    }

    Result<void> run_round(Fiber& fiber, bool is_healed) {
        const std::uint64_t attempts = state_.params["max_attempts"];
        rejects_ = attempts > ATTEMPTS_AWAITED_MAX;
        const std::uint64_t count = 3 + rng_.below(4);
        poison_ = Sequence(1 + rng_.below(count - 1));
        MORTAR_TRY(publish(fiber, count));
        checker_.begin_round({.group = topic_,
                              .message_count = count,
                              .failure_count = rejects_ ? REJECTED_AT_FAILURE : attempts,
                              .deadline = after(patience()),
                              .is_healed = is_healed});
        // If closing counted, this would use up the attempts of the first message.
        closes_left_ = std::min(attempts, ATTEMPTS_AWAITED_MAX);
        while (!checker_.is_settled())
            MORTAR_TRY(run_worker(fiber));
        checker_.end_round();
        return {};
    }

    Result<void> publish(Fiber& fiber, std::uint64_t count) {
        client::ProducerOptions options;
        options.delivery_timeout = patience();
        producer_ = std::make_unique<client::Producer>(env_, link_options(), options);
        producer_->start();
        for (std::uint64_t i = 0; i < count; ++i)
            MORTAR_TRY(producer_->publish(fiber, topic_, "", next_value()));
        producer_->close(fiber);
        return {};
    }

    Result<void> run_worker(Fiber& fiber) {
        client::ConsumerOptions options;
        options.topic = options.group = topic_;
        options.waits_for_room = true;
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), options);
        consumer_->start();
        std::optional<std::string> loss_before;  // as of the first message
        while (!checker_.is_settled()) {
            const Result<client::Message> message = consumer_->next(fiber, after(VIEW_EVERY));
            if (message.is(ErrorCode::TIMED_OUT)) continue;
            if (!message.ok()) return message.error();
            if (!loss_before) loss_before = last_loss();
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 50))));
            if (!handle(*message)) break;
        }
        consumer_->close(fiber);
        if (consumer_->stats().subscriptions > 1 || (loss_before && loss_before != last_loss()))
            checker_.on_connection_lost();
        return {};
    }

    std::string last_loss() const {
        const std::optional<Error>& error = consumer_->link().last_error();
        return error ? error->to_string() : "";
    }

    // False if the worker ends.
    bool handle(const client::Message& message) {
        if (closes_left_ > 0) {
            --closes_left_;
            return false;
        }
        if (message.sequence != poison_) {
            checker_.on_handled(message.sequence);
            consumer_->ack(message);
            return true;
        }
        const std::uint64_t failure_count = checker_.on_failed(message.sequence);
        if (rejects_ && failure_count >= REJECTED_AT_FAILURE) {
            consumer_->nack(message, wire::NackReason::REJECT);
            return true;
        }
        // What io-real/client does when an exception leaves a handler, and when one leaves a receive loop.
        if (rng_.one_in(2)) {
            consumer_->nack(message, wire::NackReason::RETRY);
            return true;
        }
        consumer_->nack_all_in_hand();
        return false;
    }

    PoisonChecker& checker_;
    std::string topic_;  // and group
    Sequence poison_;
    bool rejects_ = false;
    std::uint64_t closes_left_ = 0;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
};

}  // namespace

std::unique_ptr<Episode> make_poison_episode(RunState& state) {
    return std::make_unique<PoisonEpisode>(state);
}

}  // namespace mortar::sim
