// An application with a Kafka producer, which it now and then replaces by one with other settings. Some batches are larger
// than an APPEND frame, a journal round and a segment, so that crashes and elections cut them.
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/base/partitioner.h"
#include "core/client/admin.h"
#include "sim/workload/kafka_episode.h"
#include "sim/workload/kafka_sender.h"

namespace mortar::sim {
namespace {

class KafkaProducer final : public KafkaEpisode {
  public:
    KafkaProducer(RunState& state, std::size_t index, std::shared_ptr<KafkaProgress> progress)
        : KafkaEpisode(state, "kafka-producer" + std::to_string(index), std::move(progress)),
          is_first_(index == 0),
          sender_(draw_settings(true)) {
        ++progress_->producing_count;
    }

  private:
    static constexpr std::size_t QUEUED_MAX = 8;

    Result<void> run(Fiber& fiber) override {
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
            for (std::size_t i = 0; i < partitions_.size(); ++i)
                enqueue(i, 2, 20);
        }
        MORTAR_TRY(exchange(fiber));
        return !faults_on() && sender_.is_idle();
    }

    Result<void> connect(Fiber& fiber) {
        MORTAR_TRY(find_leader(fiber));
        if (is_first_ && !has_set_retention_) MORTAR_TRY(set_retention(fiber));
        if (!sender_.needs_id()) return {};
        KafkaConnection any(node_, rng_);
        MORTAR_TRY(route_.connect_to_any(fiber, any));
        const auto given = MORTAR_TRY(any.call(
            fiber, kafka_wire::InitProducerIdRequest{.transaction_timeout_ms = INT32_MAX}));
        MORTAR_TRY(check("InitProducerId", given.code));
        sender_.set_id(given.producer_id);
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
        if (params["retention"] == BY_SIZE && params["topic_settings"] != 0) {
            const TopicSettings settings{
                {SETTING_RETENTION_BYTES, std::to_string(request.policy.max_bytes)}};
            (void)client::configure(fiber, env_, *admin_, KAFKA_TOPIC, std::nullopt, settings,
                                    after(seconds(3)));
        } else {
            (void)client::manage(fiber, env_, *admin_, KAFKA_TOPIC, request, after(seconds(3)));
        }
        admin_->close(fiber);
        return {};
    }

    void create_due_batches() {
        if (node_.clock().now() < next_batch_at_) return;
        next_batch_at_ = after(milliseconds(rng_.between(1, 600)));
        if (sender_.is_idle() && rng_.one_in(sender_.settings().is_idempotent ? 20 : 8))
            return start_anew(rng_.one_in(2));
        if (sender_.is_idle() && rng_.one_in(40)) sender_.give_up();
        std::size_t partition = rng_.below(partitions_.size());
        for (std::int64_t left = rng_.one_in(4) ? rng_.between(2, 7) : 1; left > 0; --left) {
            if (rng_.one_in(3)) partition = rng_.below(partitions_.size());
            if (sender_.queued_count(partitions_[partition]) >= QUEUED_MAX) continue;
            // Native groups have to settle each record of the other topic.
            const bool is_large = rng_.one_in(partitions_[partition].first == KAFKA_TOPIC ? 4 : 24);
            const std::int64_t count = is_large ? rng_.between(8, 32) : rng_.between(1, 4);
            enqueue(partition, count, is_large ? 3'000 : 100);
        }
    }

    void enqueue(std::size_t partition, std::int64_t count, std::size_t value_bytes_max) {
        std::vector<kafka_wire::Record> records;
        for (; count > 0; --count) {
            records.push_back(draw_record(value_bytes_max));
            if (partitions_[partition].first != KAFKA_TOPIC)
                place_natively(records.back().key, partitions_[partition]);
        }
        sender_.enqueue(partitions_[partition], std::move(records), draw_codec());
    }

    // Native producers write this topic too. Until one of their keys has decided its partitioner, the records get none.
    void place_natively(kafka_wire::NullableString& key, const KafkaPartition& target) const {
        if (!key || key->empty()) return;
        const PartitionIndex wanted(static_cast<std::uint16_t>(target.second));
        for (const auto& broker : state_.brokers) {
            const Topic* topic =
                broker->is_ready() ? broker->broker()->catalog().find_topic(target.first) : nullptr;
            if (topic == nullptr || !stored_partitioner(topic->settings) ||
                wanted.value >= topic->initial_count())
                continue;
            const std::string stem = *key;
            for (int i = 0; partition_of(Partitioner::NATIVE, as_byte_span(*key),
                                         topic->initial_count()) != wanted;
                 ++i)
                key = stem + "." + std::to_string(i);
            return;
        }
        key.reset();
    }

    kafka_wire::Codec draw_codec() {
        if (state_.params["kafka_batches"] == 0 || rng_.one_in(3)) return kafka_wire::Codec::NONE;
        const bool has_zstd =
            leader_.version_of(kafka_wire::api::PRODUCE) >= kafka_wire::PRODUCE_VERSION_OF_ZSTD;
        return static_cast<kafka_wire::Codec>(rng_.between(1, has_zstd ? 4 : 3));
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
        while (std::optional<kafka_wire::ProduceRequest> request = sender_.next_request()) {
            if (request->acks != 0)
                deadlines_.push_back(after(milliseconds(request->timeout_ms) + seconds(1)));
            MORTAR_TRY(leader_.send(fiber, std::move(*request)));
        }
        const MonoTime wake_at = faults_on() ? next_batch_at_ : NEVER;
        if (deadlines_.empty())
            return faults_on() ? node_.scheduler().sleep_until(fiber, wake_at) : Result<void>();
        const MonoTime deadline = deadlines_.front();
        const auto response =
            leader_.receive<kafka_wire::ProduceRequest>(fiber, std::min(deadline, wake_at));
        if (response.is(ErrorCode::TIMED_OUT) && wake_at < deadline) return {};
        if (!response.ok()) return response.error();
        deadlines_.pop_front();
        return on_outcomes(fiber, sender_.on_response(*response));
    }

    Result<void> on_outcomes(Fiber& fiber, const std::vector<KafkaSender::Outcome>& outcomes) {
        bool has_error = false;
        bool has_lost_leader = false;
        for (const KafkaSender::Outcome& outcome : outcomes) {
            if (outcome.error == kafka_wire::NO_ERROR) {
                std::int64_t& end = progress_->acked_ends[outcome.partition];
                end = std::max(end, outcome.end_offset);
                continue;
            }
            // A deposed leader may still believe in its lease.
            const bool may_be_deposed = outcome.error == kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER &&
                                        !state_.view.clocks_keep_margin;
            if (outcome.is_fatal && !may_be_deposed)
                return make_error(ErrorCode::DAMAGED, "Produce gets the fatal Kafka error " +
                                                          fmt::to_string(outcome.error));
            has_error = true;
            if (may_be_deposed || outcome.error == kafka_wire::NOT_LEADER_OR_FOLLOWER)
                has_lost_leader = true;
        }
        // Until their metadata names another leader, Kafka's clients retry on the same connection.
        if (has_lost_leader && rng_.one_in(3))
            return check("Produce", kafka_wire::NOT_LEADER_OR_FOLLOWER);
        return has_error ? sleep(fiber, milliseconds(rng_.between(0, 100))) : Result<void>();
    }

    void disconnect() override {
        KafkaEpisode::disconnect();
        const bool gives_up = !deadlines_.empty() && faults_on() && rng_.one_in(8);
        MORTAR_SOMETIMES(gives_up && sender_.settings().is_idempotent,
                         "kafka producer: it gives up open batches");
        deadlines_.clear();
        sender_.on_disconnected();
        if (gives_up) sender_.give_up();
    }

    void start_anew(bool is_idempotent) { sender_ = KafkaSender(draw_settings(is_idempotent)); }

    KafkaSender::Settings draw_settings(bool is_idempotent) {
        return {rng_.one_in(2) ? KafkaSender::Library::LIBRDKAFKA : KafkaSender::Library::JAVA,
                is_idempotent, static_cast<std::int16_t>(is_idempotent ? -1 : rng_.between(-1, 1)),
                rng_.one_in(4) ? 8'000 : 3'000};
    }

    bool is_first_;  // of the run's producers
    bool has_set_retention_ = false;
    bool owes_last_batches_ = false;
    std::unique_ptr<client::Link> admin_;
    KafkaSender sender_;
    std::deque<MonoTime> deadlines_;  // of the requests in flight
    MonoTime next_batch_at_;
};

}  // namespace

std::unique_ptr<Episode> make_kafka_producer(RunState& state, std::size_t index,
                                             std::shared_ptr<KafkaProgress> progress) {
    return std::make_unique<KafkaProducer>(state, index, std::move(progress));
}

}  // namespace mortar::sim
