#include "sim/acceptance/saturating_clients.h"

#include <algorithm>

namespace mortar::sim {

SaturatingClients::SaturatingClients(DrillCluster& cluster, std::string topic,
                                     const SaturatingLoad& load)
    : cluster_(cluster),
      topic_(std::move(topic)),
      load_(load),
      node_(cluster.world().add_node("saturating")),
      env_(client::client_env(node_.env())),
      progress_(load.producer_count + load.group_count) {}

// The fibers use the members.
SaturatingClients::~SaturatingClients() {
    node_.kill();
}

Result<void> SaturatingClients::join_groups() {
    for (std::size_t i = 0; i < load_.group_count; ++i) {
        client::ConsumerOptions options{topic_, "group" + std::to_string(i)};
        options.on_assigned = [this](PartitionIndex partition) {
            joined_count_ += partition.value == 0 ? 1 : 0;
        };
        consumers_.push_back(
            std::make_unique<client::Consumer>(env_, cluster_.link_options(), options));
        spawn(&SaturatingClients::consume, i);
    }
    return cluster_.await("every group has its member", DrillCluster::CALL_PATIENCE,
                          [this] { return joined_count_ >= load_.group_count; });
}

void SaturatingClients::start_producers() {
    const client::ProducerOptions options{.buffered_count_max = load_.in_flight_count};
    for (std::size_t i = 0; i < load_.producer_count; ++i) {
        producers_.push_back(
            std::make_unique<client::Producer>(env_, cluster_.link_options(), options));
        spawn(&SaturatingClients::produce, i);
    }
}

void SaturatingClients::spawn(Result<void> (SaturatingClients::*job)(Fiber&, std::size_t),
                              std::size_t index) {
    node_.scheduler().spawn("app.saturate", [this, job, index](Fiber& fiber) {
        const Result<void> done = (this->*job)(fiber, index);
        if (!done.ok()) failure_ = done.error().to_string();
    });
}

Result<void> SaturatingClients::produce(Fiber& fiber, std::size_t index) {
    client::Producer& producer = *producers_[index];
    producer.start();
    while (!is_finishing_) {
        const std::string key = std::to_string(++sent_count_);
        const auto on_result = [this, index, key](const Result<client::Published>& result) {
            if (!result.ok()) {
                failure_ = result.error().to_string();
                return;
            }
            ++acked_count_;
            ++progress_[index];
            note_position(result->partition, result->sequence, key);
        };
        MORTAR_TRY(producer.publish_async(fiber, topic_, key, std::string(load_.value_bytes, 'v'),
                                          on_result));
    }
    return {};
}

Result<void> SaturatingClients::consume(Fiber& fiber, std::size_t index) {
    client::Consumer& consumer = *consumers_[index];
    consumer.start();
    while (true) {
        const client::Message message = MORTAR_TRY(consumer.next(fiber));
        ++progress_[load_.producer_count + index];
        note_position(message.partition, message.sequence, message.key);
        consumer.ack(message);
    }
}

void SaturatingClients::note_position(PartitionIndex partition, Sequence sequence,
                                      const std::string& key) {
    if (keys_.try_emplace({partition, sequence}, key).first->second != key)
        failure_ = "two messages have sequence " + std::to_string(sequence.value);
}

std::uint64_t SaturatingClients::least_progress() const {
    return std::ranges::min(progress_);
}

Result<void> SaturatingClients::finish() {
    is_finishing_ = true;
    MORTAR_TRY(cluster_.await("every PUB ends", DrillCluster::CALL_PATIENCE,
                              [this] { return acked_count_ == sent_count_ || !failure_.empty(); }));
    MORTAR_TRY(cluster_.expect(failure_.empty(), "no client fails, but: " + failure_));
    const std::optional<TopicStatus> status =
        MORTAR_TRY(cluster_.await_healthy())->broker()->topic(topic_);
    return cluster_.expect(status && status->committed == sent_count_,
                           "each message is stored once");
}

}  // namespace mortar::sim
