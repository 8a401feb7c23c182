#include "io-real/client/publisher.h"

#include <fmt/format.h>

#include "core/client/outcome.h"

namespace mortarmq::detail {

Publisher::Publisher(Runtime& runtime)
    : runtime_(runtime),
      producer_(runtime.env(), runtime.link_options("producer"), producer_options()) {}

mortar::client::ProducerOptions Publisher::producer_options() {
    mortar::client::ProducerOptions options;
    options.idempotent = runtime_.options().idempotent;
    options.delivery_timeout = to_duration(runtime_.options().delivery_timeout);
    // The limits apply at admission.
    options.buffered_count_max = SIZE_MAX;
    options.buffered_bytes_max = SIZE_MAX;
    options.on_released = [this](std::size_t bytes) { release(bytes); };
    return options;
}

void Publisher::start() {
    producer_.start();
    runtime_.env().scheduler.spawn("app.publish", [this](Fiber& fiber) { pump(fiber); });
}

void Publisher::disconnect(Fiber& fiber) {
    producer_.close(fiber);
}

void Publisher::publish(std::string topic, mortar::client::Outgoing message,
                        PublishCallback callback) {
    if (runtime_.is_inherited()) return report_fork_error(callback);
    auto completion = std::make_shared<Completion>();
    completion->callback = std::move(callback);
    submit({std::move(topic), std::move(message), std::move(completion)});
}

std::future<Result<Receipt>> Publisher::publish(std::string topic,
                                                mortar::client::Outgoing message) {
    auto completion = std::make_shared<Completion>();
    std::promise<Result<Receipt>>& promise = completion->promise.emplace();
    std::future<Result<Receipt>> future = promise.get_future();
    if (runtime_.is_inherited()) {
        promise.set_value(fork_error());
    } else {
        submit({std::move(topic), std::move(message), std::move(completion)});
    }
    return future;
}

void Publisher::submit(Publication publication) {
    publication.message.deadline = runtime_.deadline_after(runtime_.options().delivery_timeout);
    const mortar::Result<void> admitted = admit(publication);
    if (!admitted.ok())
        complete(publication.completion, to_public(mortar::client::never_sent(admitted.error())));
}

// Takes the publication, unless it fails.
mortar::Result<void> Publisher::admit(Publication& publication) {
    const mortar::client::Outgoing& message = publication.message;
    // The producer checks these too, but only when the message has room and its turn has come.
    if (!message.is_replay)
        MORTAR_TRY(mortar::client::Producer::check_sizes(message.key, message.value));
    if (!message.headers.empty())
        MORTAR_TRY(mortar::wire::encode_headers(message.headers, message.value.size()));
    const std::size_t bytes = message.bytes();
    // A callback cannot wait, because the loop waits for it. It may fill the buffer a second time.
    const bool may_wait = !runtime_.is_in_callback();
    std::unique_lock lock(mutex_);
    const bool fits =
        may_wait ? runtime_.wait(room_, lock, message.deadline,
                                 [this, bytes] { return !is_admitting_ || has_room(bytes, 1); })
                 : has_room(bytes, 2);
    if (!is_admitting_) return closed_error();
    if (!fits) {
        return mortar::make_error(
            may_wait ? ErrorCode::TIMED_OUT : ErrorCode::LIMIT_REACHED,
            fmt::format("the publish buffer is full: {} messages of {} bytes wait for the broker",
                        held_count_, held_bytes_));
    }
    ++held_count_;
    held_bytes_ += bytes;
    publication.completion->round = round_;
    ++unfinished_by_round_[round_];
    queue_.push_back(std::move(publication));
    if (!std::exchange(is_pump_woken_, true)) runtime_.post([this] { queued_.notify_all(); });
    return {};
}

// One message always fits, however large.
bool Publisher::has_room(std::size_t bytes, std::size_t factor) const {
    const ClientOptions& options = runtime_.options();
    return held_count_ < factor || (held_count_ / factor < options.buffered_count_max &&
                                    (held_bytes_ + bytes) / factor <= options.buffered_bytes_max);
}

void Publisher::release(std::size_t bytes) {
    const std::lock_guard lock(mutex_);
    --held_count_;
    held_bytes_ -= bytes;
    room_.notify_all();
}

// Deadlines ascend, so a wait for one topic's lookup ends before the deadlines of the messages behind it.
void Publisher::pump(Fiber& fiber) {
    std::deque<Publication> batch;
    while (true) {
        {
            const std::lock_guard lock(mutex_);
            batch.swap(queue_);
            is_pump_woken_ = !batch.empty();
        }
        if (batch.empty() && !queued_.wait(fiber).ok()) return;
        for (; !batch.empty(); batch.pop_front())
            hand_over(fiber, std::move(batch.front()));
    }
}

void Publisher::hand_over(Fiber& fiber, Publication publication) {
    const std::size_t bytes = publication.message.bytes();
    const mortar::Result<void> accepted = producer_.send_async(
        fiber, publication.topic, std::move(publication.message),
        [this, completion = publication.completion](
            const mortar::Result<mortar::client::Published>& published) {
            if (!published.ok()) return complete(completion, to_public(published.error()));
            complete(completion, Receipt{published->partition.value, published->sequence.value,
                                         published->deduplicated});
        });
    if (accepted.ok()) return;
    release(bytes);
    complete(publication.completion, to_public(accepted.error()));
}

void Publisher::complete(const std::shared_ptr<Completion>& completion, Result<Receipt> result) {
    if (!completion->callback) {
        if (completion->promise) completion->promise->set_value(std::move(result));
        return count_result(completion->round);
    }
    const auto call_back = [this, completion, result = std::move(result)] {
        // What it has captured is destroyed here too, and not on a fiber.
        runtime_.run_callback([&] { std::exchange(completion->callback, nullptr)(result); });
        count_result(completion->round);
    };
    // The loop stops only after every admitted publication has its result.
    if (!runtime_.post(call_back)) call_back();
}

void Publisher::count_result(std::uint64_t round) {
    if (round == 0) return;
    const std::lock_guard lock(mutex_);
    if (--unfinished_by_round_[round] > 0) return;
    unfinished_by_round_.erase(round);
    round_ended_.notify_all();
}

bool Publisher::flush(MonoTime deadline) {
    std::unique_lock lock(mutex_);
    return runtime_.wait(round_ended_, lock, deadline, [this, last = round_++] {
        return unfinished_by_round_.empty() || unfinished_by_round_.begin()->first > last;
    });
}

void Publisher::stop_admitting() {
    const std::lock_guard lock(mutex_);
    is_admitting_ = false;
    room_.notify_all();
}

}  // namespace mortarmq::detail
