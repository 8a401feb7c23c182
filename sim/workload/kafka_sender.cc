#include "sim/workload/kafka_sender.h"

#include <algorithm>

#include "core/base/assert.h"

namespace mortar::sim {
namespace {

constexpr std::size_t KAFKA_IN_FLIGHT_MAX = 5;

kafka_wire::ProduceResponse::Partition produce_result_of(
    const kafka_wire::ProduceResponse& response, const KafkaSender::Partition& partition) {
    for (const auto& topic : response.topics) {
        for (const kafka_wire::ProduceResponse::Partition& each : topic.partitions)
            if (topic.name == partition.first && each.index == partition.second) return each;
    }
    return {partition.second, {}, {kafka_wire::UNKNOWN_SERVER_ERROR}};
}

}  // namespace

void KafkaSender::enqueue(const Partition& partition, std::vector<kafka_wire::Record> records,
                          kafka_wire::Codec codec) {
    MORTAR_ASSERT(!needs_id());
    Queue& queue = queues_[partition];
    queue.batches.push_back(
        std::make_shared<Queued>(Queued{{.records = std::move(records), .codec = codec}}));
    number(queue, queue.batches.back()->batch);
}

std::size_t KafkaSender::queued_count(const Partition& partition) const {
    const auto found = queues_.find(partition);
    return found == queues_.end() ? 0 : found->second.batches.size();
}

bool KafkaSender::is_idle() const {
    return in_flight_.empty() && std::ranges::all_of(queues_, [](const auto& each) {
               return each.second.batches.empty();
           });
}

std::optional<kafka_wire::ProduceRequest> KafkaSender::next_request() {
    if (owes_new_epoch_ && in_flight_.empty()) raise_epoch();
    if (owes_new_epoch_ || in_flight_.size() >= KAFKA_IN_FLIGHT_MAX) return std::nullopt;
    kafka_wire::ProduceRequest request{{}, settings_.acks, settings_.timeout_ms};
    Request sent;
    for (auto& [partition, queue] : queues_) {
        const std::shared_ptr<Queued> next = next_to_send(queue);
        if (next == nullptr) continue;
        MORTAR_SOMETIMES(next->was_sent, "kafka producer: a batch is sent again");
        next->was_sent = next->is_in_flight = true;
        sent.emplace_back(partition, next);
        kafka_wire::add_partition(request.topics, partition.first,
                                  {partition.second, kafka_wire::encode_batch(next->batch)});
        if (settings_.acks == 0) std::erase(queue.batches, next);
    }
    if (sent.empty()) return std::nullopt;
    if (settings_.acks != 0) in_flight_.push_back(std::move(sent));
    return request;
}

// The Java client repeats one batch at a time. librdkafka waits for all responses, and then repeats all batches.
std::shared_ptr<KafkaSender::Queued> KafkaSender::next_to_send(Queue& queue) const {
    if (std::ranges::none_of(queue.batches, &Queued::is_in_flight)) queue.is_draining = false;
    if (queue.is_draining) return nullptr;
    const bool retries_singly = settings_.is_idempotent && settings_.library == Library::JAVA;
    for (std::size_t i = 0; i < std::min(queue.batches.size(), KAFKA_IN_FLIGHT_MAX); ++i) {
        const std::shared_ptr<Queued>& queued = queue.batches[i];
        if (!queued->is_in_flight)
            return queued->was_sent && i > 0 && retries_singly ? nullptr : queued;
    }
    return nullptr;
}

std::vector<KafkaSender::Outcome> KafkaSender::on_response(
    const kafka_wire::ProduceResponse& response) {
    std::vector<Outcome> outcomes;
    for (const auto& [partition, queued] : in_flight_.front()) {
        const kafka_wire::ProduceResponse::Partition result =
            produce_result_of(response, partition);
        Queue& queue = queues_[partition];
        queued->is_in_flight = false;
        const bool is_ok = result.status.code == kafka_wire::NO_ERROR;
        outcomes.push_back({partition, result.status.code,
                            result.offset + std::ssize(queued->batch.records),
                            !is_ok && !can_retry(queue, *queued, result.status.code)});
        if (!is_ok) continue;
        // To librdkafka, it also acknowledges the batches before it.
        if (settings_.is_idempotent && settings_.library == Library::LIBRDKAFKA)
            queue.batches.erase(queue.batches.begin(), std::ranges::find(queue.batches, queued));
        std::erase(queue.batches, queued);
    }
    in_flight_.pop_front();
    return outcomes;
}

bool KafkaSender::can_retry(Queue& queue, const Queued& failed, kafka_wire::Code error) {
    const bool is_librdkafka = settings_.library == Library::LIBRDKAFKA;
    queue.is_draining = settings_.is_idempotent && is_librdkafka;
    if (error != kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER)
        return kafka_wire::is_produce_retried(error);
    if (queue.batches.front().get() == &failed) return false;
    // librdkafka concludes that the earlier batches were not stored.
    owes_new_epoch_ = is_librdkafka;
    return true;
}

void KafkaSender::on_disconnected() {
    in_flight_.clear();
    for (auto& [partition, queue] : queues_) {
        for (const std::shared_ptr<Queued>& queued : queue.batches)
            queued->is_in_flight = false;
    }
}

void KafkaSender::give_up() {
    MORTAR_ASSERT(in_flight_.empty());
    queues_.clear();
    raise_epoch();
}

void KafkaSender::number(Queue& queue, kafka_wire::Batch& batch) const {
    if (!settings_.is_idempotent) return;
    batch.producer_id = producer_id_;
    batch.producer_epoch = producer_epoch_;
    batch.base_sequence = queue.next_sequence;
    queue.next_sequence += static_cast<std::int32_t>(batch.records.size());
}

void KafkaSender::raise_epoch() {
    owes_new_epoch_ = false;
    ++producer_epoch_;
    for (auto& [partition, queue] : queues_) {
        queue.next_sequence = 0;
        for (const std::shared_ptr<Queued>& queued : queue.batches)
            number(queue, queued->batch);
    }
}

}  // namespace mortar::sim
