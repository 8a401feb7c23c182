// A Kafka producer with up to five requests in flight. If it is idempotent, it sends a batch again until it is acknowledged, or
// gives up all open batches and raises its epoch, as the Java client does after its delivery timeout. Some batches are larger
// than an APPEND frame, a journal round and a segment, so that crashes and elections cut them.
#include <algorithm>
#include <deque>

#include "sim/base/kafka_batch.h"
#include "sim/workload/kafka_episode.h"

namespace mortar::sim {
namespace {

class KafkaProducer final : public KafkaEpisode {
  public:
    KafkaProducer(RunState& state, std::size_t index, std::shared_ptr<KafkaProgress> progress)
        : KafkaEpisode(state, "kafka-producer" + std::to_string(index), std::move(progress)),
          is_first_(index == 0),
          queues_(partitions_.size()) {
        ++progress_->producing_count;
    }

  private:
    static constexpr std::size_t IN_FLIGHT_MAX = 5;
    static constexpr std::size_t QUEUED_MAX = 8;
    static constexpr std::int32_t TIMEOUT_MS = 3'000;

    struct Queued {
        kafka_wire::Batch batch;
        bool was_sent = false;
        bool is_in_flight = false;
        bool is_done = false;
    };
    // The batches of one partition, from the first that is not done.
    struct Queue {
        std::deque<std::shared_ptr<Queued>> batches;
        std::int32_t next_sequence = 0;
    };
    struct Sent {
        std::size_t partition = 0;
        std::shared_ptr<Queued> queued;
        bool is_first = false;  // all earlier batches had been acknowledged
    };
    struct InFlight {
        MonoTime deadline;
        std::vector<Sent> batches;
    };

    Result<void> run(Fiber& fiber) override {
        if (is_first_) {
            MORTAR_TRY(raise_format(fiber));
            progress_->has_format = true;
        }
        while (!progress_->has_format)
            MORTAR_TRY(sleep(fiber, milliseconds(100)));
        MORTAR_TRY(repeat(fiber, "produce", [&] { return step(fiber); }));
        // A last batch in each partition proves progress, and lands behind any batch that was left incomplete.
        start_anew(true);
        owes_last_batches_ = true;
        MORTAR_TRY(repeat(fiber, "produce after the faults", [&] { return step(fiber); }));
        disconnect();
        --progress_->producing_count;
        return {};
    }

    // True when the faults are over and all batches are done.
    Result<bool> step(Fiber& fiber) {
        MORTAR_TRY(connect(fiber));
        if (faults_on()) create_due_batches();
        if (std::exchange(owes_last_batches_, false)) {
            for (std::size_t i = 0; i < queues_.size(); ++i)
                enqueue(i, 2, 20);
        }
        MORTAR_TRY(exchange(fiber));
        return !faults_on() && is_idle();
    }

    Result<void> connect(Fiber& fiber) {
        MORTAR_TRY(find_leader(fiber));
        if (is_first_ && !has_set_retention_) MORTAR_TRY(set_retention(fiber));
        if (!is_idempotent_ || producer_id_ >= 0) return {};
        KafkaConnection any(node_, rng_);
        MORTAR_TRY(any.open(fiber, any_broker()));
        const auto given = MORTAR_TRY(any.call(fiber, kafka_wire::InitProducerId{}));
        MORTAR_TRY(check("InitProducerId", given.error));
        producer_id_ = given.producer_id;
        producer_epoch_ = given.producer_epoch;
        return {};
    }

    // The run's age or size limit, so that trims fall inside batches and overtake consumers.
    Result<void> set_retention(Fiber& fiber) {
        constexpr std::uint64_t BY_AGE = 2;
        constexpr std::uint64_t BY_SIZE = 3;
        const Params& params = state_.params;
        wire::Manage request{wire::ManageAction::ALTER, UINT8_MAX};
        if (params["retention"] == BY_AGE) request.policy.max_age_ms = params["retention_age_ms"];
        if (params["retention"] == BY_SIZE) request.policy.max_bytes = params["segment_max_bytes"];
        has_set_retention_ = true;
        if (request.policy.keeps_everything()) return {};
        admin_ = std::make_unique<client::Link>(env_, link_options());
        admin_->start();
        (void)client::manage(fiber, env_, *admin_, KAFKA_TOPIC, request, after(seconds(3)));
        admin_->close(fiber);
        return {};
    }

    void create_due_batches() {
        if (node_.clock().now() < next_batch_at_) return;
        next_batch_at_ = after(milliseconds(rng_.between(1, 600)));
        if (is_idle() && rng_.one_in(is_idempotent_ ? 40 : 8)) return start_anew(!rng_.one_in(3));
        if (is_idle() && rng_.one_in(40)) raise_epoch();
        std::size_t partition = rng_.below(queues_.size());
        for (std::int64_t left = rng_.one_in(4) ? rng_.between(2, 7) : 1; left > 0; --left) {
            if (rng_.one_in(3)) partition = rng_.below(queues_.size());
            if (queues_[partition].batches.size() >= QUEUED_MAX) continue;
            // Native groups have to settle each record of the other topic.
            const bool is_large = rng_.one_in(partitions_[partition].first == KAFKA_TOPIC ? 4 : 24);
            const std::int64_t count = is_large ? rng_.between(8, 32) : rng_.between(1, 4);
            enqueue(partition, count, is_large ? 3'000 : 100);
        }
    }

    void enqueue(std::size_t partition, std::int64_t count, std::size_t value_bytes_max) {
        Queue& queue = queues_[partition];
        kafka_wire::Batch batch;
        if (is_idempotent_) batch = {producer_id_, producer_epoch_, queue.next_sequence};
        queue.next_sequence += static_cast<std::int32_t>(count);
        for (; count > 0; --count)
            batch.records.push_back(draw_record(value_bytes_max));
        queue.batches.push_back(std::make_shared<Queued>(Queued{std::move(batch)}));
    }

    kafka_wire::Record draw_record(std::size_t value_bytes_max) {
        const auto null_or_empty = [this] {
            return rng_.one_in(2) ? kafka_wire::NullableString() : std::string();
        };
        kafka_wire::Record record;
        if (rng_.one_in(8)) {
            record.key = rng_.one_in(8) ? null_or_empty() : next_value();
            record.value = null_or_empty();
        } else {
            record.key = rng_.one_in(3) ? null_or_empty() : "k" + std::to_string(rng_.below(8));
            record.value = next_value();
            record.value->append(rng_.below(value_bytes_max + 1), '.');
        }
        record.timestamp_unix_ms = static_cast<std::int64_t>(node_.clock().wall_unix_ms());
        if (rng_.one_in(8)) record.timestamp_unix_ms -= rng_.between(-2'000, 60'000);
        for (std::int64_t left = rng_.one_in(4) ? rng_.between(1, 3) : 0; left > 0; --left) {
            const std::string name = "h" + std::to_string(rng_.below(2));
            record.headers.emplace_back(name, rng_.one_in(4) ? null_or_empty() : next_value());
        }
        return record;
    }

    // Sends what it may, and waits for one response or until the next batch is due.
    Result<void> exchange(Fiber& fiber) {
        while (in_flight_.size() < IN_FLIGHT_MAX && MORTAR_TRY(send_request(fiber))) {
        }
        const MonoTime wake_at = faults_on() ? next_batch_at_ : NEVER;
        if (in_flight_.empty())
            return faults_on() ? node_.scheduler().sleep_until(fiber, wake_at) : Result<void>();
        const MonoTime deadline = in_flight_.front().deadline;
        const auto response =
            leader_.receive<kafka_wire::Produce>(fiber, std::min(deadline, wake_at));
        if (response.is(ErrorCode::TIMED_OUT) && wake_at < deadline) return {};
        if (!response.ok()) return response.error();
        const InFlight request = std::move(in_flight_.front());
        in_flight_.pop_front();
        Result<void> outcome;
        for (const Sent& sent : request.batches) {
            Result<void> result = on_result(sent, *response);
            if (!result.ok() && !outcome.is(ErrorCode::DAMAGED)) outcome = std::move(result);
        }
        // Kafka's clients keep the connection after an error, and retry on it while later requests are still in flight.
        if (outcome.is(ErrorCode::QUORUM_LOST) && faults_on() && rng_.one_in(2))
            return sleep(fiber, milliseconds(rng_.between(0, 100)));
        return outcome;
    }

    // False if no partition has a batch to send.
    Result<bool> send_request(Fiber& fiber) {
        kafka_wire::Produce request{acks_, TIMEOUT_MS};
        InFlight sent{after(KafkaConnection::REQUEST_TIMEOUT), {}};
        for (std::size_t i = 0; i < queues_.size(); ++i) {
            const std::shared_ptr<Queued> next = next_to_send(queues_[i]);
            if (next == nullptr) continue;
            MORTAR_SOMETIMES(next->was_sent, "kafka producer: a batch is sent again");
            next->was_sent = next->is_in_flight = true;
            sent.batches.push_back({i, next, next == queues_[i].batches.front()});
            kafka_wire::add_partition(
                request.topics, partitions_[i].first,
                {partitions_[i].second, kafka_wire::encode_batch(next->batch)});
        }
        if (sent.batches.empty()) return false;
        MORTAR_TRY(leader_.send(fiber, std::move(request)));
        if (acks_ != 0) {
            in_flight_.push_back(std::move(sent));
            return true;
        }
        for (const Sent& each : sent.batches)
            finish(each);
        return true;
    }

    // The Java client repeats one batch at a time, and librdkafka all at once.
    std::shared_ptr<Queued> next_to_send(const Queue& queue) const {
        for (std::size_t i = 0; i < std::min(queue.batches.size(), IN_FLIGHT_MAX); ++i) {
            const std::shared_ptr<Queued>& queued = queue.batches[i];
            if (queued->is_in_flight || queued->is_done) continue;
            return queued->was_sent && i > 0 && retries_singly_ ? nullptr : queued;
        }
        return nullptr;
    }

    Result<void> on_result(const Sent& sent, const kafka_wire::Produce::Response& response) {
        const KafkaPartition& partition = partitions_[sent.partition];
        const kafka_wire::Produce::Stored* stored = nullptr;
        for (const auto& topic : response.topics) {
            for (const kafka_wire::Produce::Stored& each : topic.partitions)
                if (KafkaPartition(topic.name, each.index) == partition) stored = &each;
        }
        if (stored == nullptr) return make_error(ErrorCode::DAMAGED, "Produce omits a partition");
        sent.queued->is_in_flight = false;
        if (stored->error == kafka_wire::NO_ERROR || !is_idempotent_) finish(sent);
        if (stored->error == kafka_wire::NO_ERROR) {
            std::int64_t& end = progress_->acked_ends[partition];
            end = std::max(end, stored->base_offset + std::ssize(sent.queued->batch.records));
        }
        // An earlier batch has failed, or a deposed leader still believes in its lease.
        if (stored->error == kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER &&
            (!sent.is_first || !state_.view.clocks_keep_margin))
            return make_error(ErrorCode::QUORUM_LOST, "a batch is out of order");
        return check("Produce", stored->error);
    }

    void finish(const Sent& sent) {
        sent.queued->is_done = true;
        auto& batches = queues_[sent.partition].batches;
        while (!batches.empty() && batches.front()->is_done)
            batches.pop_front();
    }

    void disconnect() override {
        KafkaEpisode::disconnect();
        const bool gives_up = !in_flight_.empty() && faults_on() && rng_.one_in(8);
        MORTAR_SOMETIMES(gives_up && is_idempotent_, "kafka producer: it gives up open batches");
        in_flight_.clear();
        for (Queue& queue : queues_) {
            if (!is_idempotent_) queue.batches.clear();
            for (const std::shared_ptr<Queued>& queued : queue.batches)
                queued->is_in_flight = false;
        }
        if (gives_up) raise_epoch();
    }

    void raise_epoch() {
        ++producer_epoch_;
        std::ranges::fill(queues_, Queue{});
    }

    // As a new process does.
    void start_anew(bool is_idempotent) {
        is_idempotent_ = is_idempotent;
        acks_ = static_cast<std::int16_t>(is_idempotent ? -1 : rng_.between(-1, 1));
        retries_singly_ = rng_.one_in(2);
        producer_id_ = -1;
        std::ranges::fill(queues_, Queue{});
    }

    bool is_idle() const {
        return std::ranges::all_of(queues_,
                                   [](const Queue& queue) { return queue.batches.empty(); });
    }

    bool is_first_;  // of the run's producers
    bool has_set_retention_ = false;
    bool owes_last_batches_ = false;
    std::unique_ptr<client::Link> admin_;
    bool is_idempotent_ = true;
    bool retries_singly_ = is_first_;
    std::int16_t acks_ = -1;
    std::int64_t producer_id_ = -1;
    std::int16_t producer_epoch_ = 0;
    std::vector<Queue> queues_;  // in the order of partitions_
    std::deque<InFlight> in_flight_;
    MonoTime next_batch_at_;
};

}  // namespace

std::unique_ptr<Episode> make_kafka_producer(RunState& state, std::size_t index,
                                             std::shared_ptr<KafkaProgress> progress) {
    return std::make_unique<KafkaProducer>(state, index, std::move(progress));
}

}  // namespace mortar::sim
