// Publishing from the application's threads: the bounded buffer in front of the producer, results, and flush.
// Owns:      the producer, whose link also carries the administrative calls.
// Invariant: each publication gets one result, by its deadline. It takes room from its admission until the producer drops it.
#pragma once

#include <deque>

#include "core/client/producer.h"
#include "io-real/client/runtime.h"

namespace mortarmq::detail {

class Publisher {
  public:
    explicit Publisher(Runtime& runtime);

    // A fiber.
    void start();
    mortar::client::Link& link() { return producer_.link(); }
    void on_topic_changed(std::string_view name, std::optional<mortar::TopicId> topic_id) {
        producer_.on_topic_changed(name, topic_id);
    }
    // A fiber, after stop_admitting. Fails what is left.
    void disconnect(Fiber& fiber);

    // Any thread.
    void publish(std::string topic, mortar::client::Outgoing message, PublishCallback callback);
    std::future<Result<Receipt>> publish(std::string topic, mortar::client::Outgoing message);
    // Waits for the results of the publications admitted so far. False at the deadline.
    bool flush(MonoTime deadline);
    void stop_admitting();

  private:
    // Where a result goes.
    struct Completion {
        PublishCallback callback;
        std::optional<std::promise<Result<Receipt>>> promise;
        std::uint64_t round = 0;  // 0 if it was not admitted
    };
    struct Publication {
        std::string topic;
        mortar::client::Outgoing message;
        std::shared_ptr<Completion> completion;
    };

    mortar::client::ProducerOptions producer_options();
    void submit(Publication publication);
    mortar::Result<void> admit(Publication& publication);
    bool has_room(std::size_t bytes, std::size_t factor) const;
    void release(std::size_t bytes);
    void pump(Fiber& fiber);
    void hand_over(Fiber& fiber, Publication publication);
    void complete(const std::shared_ptr<Completion>& completion, Result<Receipt> result);
    void count_result(std::uint64_t round);

    Runtime& runtime_;
    // The loop's.
    mortar::client::Producer producer_;
    mortar::Event queued_;

    std::mutex mutex_;  // for what follows
    std::condition_variable room_;
    std::condition_variable round_ended_;
    std::deque<Publication> queue_;
    bool is_pump_woken_ = false;
    bool is_admitting_ = true;
    std::size_t held_count_ = 0;
    std::size_t held_bytes_ = 0;
    // Each flush starts a new round, so that later publications cannot keep it waiting.
    std::uint64_t round_ = 1;
    std::map<std::uint64_t, std::size_t> unfinished_by_round_;
};

}  // namespace mortarmq::detail
