// The steady clients that speak Kafka's protocol. Their request timeout is longer than the pause that the checker allows, so they
// leave a useless broker in time only if it tells them to, or closes their connections.
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "sim/availability/steady_client.h"
#include "sim/base/kafka_codec.h"
#include "sim/workload/kafka_route.h"
#include "sim/workload/kafka_sender.h"
#include "sim/workload/replica_fetcher.h"

namespace mortar::sim {
namespace {

class SteadyKafkaClient : public SteadyClient {
  public:
    SteadyKafkaClient(SimNode& node, Traffic& traffic, std::size_t broker_count)
        : node_(node),
          traffic_(traffic),
          rng_(node.world().stream(node.name(), "kafka")),
          route_(rng_, broker_count) {}

    Result<void> run(Fiber& fiber) final {
        while (true) {
            const Result<void> done = step(fiber);
            if (done.ok()) continue;
            if (done.is(ErrorCode::DAMAGED) || done.is(ErrorCode::MALFORMED_PAYLOAD) ||
                done.is(ErrorCode::AUTH_FAILED))
                return done.error();
            node_.env().log.info("kafka_client_retries", {{"reason", done.error().to_string()}});
            route_.on_error(done.error());
            leader_.close();
            on_disconnected();
            MORTAR_TRY(back_off(fiber));
        }
    }

  protected:
    // The longest that `cluster init --kafka` writes into client properties.
    static constexpr Duration REQUEST_TIMEOUT = seconds(10);
    static constexpr Duration RETRY_BACKOFF = milliseconds(100);

    virtual Result<void> step(Fiber& fiber) = 0;
    virtual void on_disconnected() = 0;

    Result<void> find_leader(Fiber& fiber) {
        if (leader_.is_open()) return {};
        return route_.connect_to_leader(fiber, leader_, traffic_.plan().topic);
    }
    template <class Request>
    Result<kafka_wire::ResponseTo<Request>> call(Fiber& fiber, KafkaConnection& connection,
                                                 Request request) {
        MORTAR_TRY(connection.send(fiber, std::move(request)));
        return connection.receive<Request>(fiber, now() + REQUEST_TIMEOUT);
    }
    Result<void> back_off(Fiber& fiber) {
        return node_.scheduler().sleep_until(fiber, now() + RETRY_BACKOFF);
    }
    MonoTime now() const { return node_.clock().now(); }

    SimNode& node_;
    Traffic& traffic_;
    Rng rng_;
    KafkaRoute route_;
    KafkaConnection leader_{node_, rng_};
};

class SteadyKafkaProducer final : public SteadyKafkaClient {
  public:
    using SteadyKafkaClient::SteadyKafkaClient;

  private:
    static constexpr std::size_t QUEUED_BATCHES_MAX = 5;

    Result<void> step(Fiber& fiber) override {
        MORTAR_TRY(find_leader(fiber));
        if (sender_.needs_id()) {
            const auto given = MORTAR_TRY(
                call(fiber, leader_,
                     kafka_wire::InitProducerIdRequest{.transaction_timeout_ms = INT32_MAX}));
            MORTAR_TRY(check_kafka_error("InitProducerId", given.code));
            sender_.set_id(given.producer_id);
        }
        enqueue_offers();
        while (std::optional<kafka_wire::ProduceRequest> request = sender_.next_request()) {
            deadlines_.push_back(now() + REQUEST_TIMEOUT);
            MORTAR_TRY(leader_.send(fiber, std::move(*request)));
        }
        const MonoTime wake_at = next_offer_on(node_, traffic_);
        if (deadlines_.empty()) return node_.scheduler().sleep_until(fiber, wake_at);
        const auto response = leader_.receive<kafka_wire::ProduceRequest>(
            fiber, std::min(deadlines_.front(), wake_at));
        if (response.is(ErrorCode::TIMED_OUT) && wake_at < deadlines_.front()) return {};
        if (!response.ok()) return response.error();
        deadlines_.pop_front();
        return on_outcome(fiber, sender_.on_response(*response).at(0));
    }

    void enqueue_offers() {
        traffic_.advance_to(node_.world().now());
        const KafkaSender::Partition partition{traffic_.plan().topic, 0};
        while (queued_count_ < traffic_.offered_count() &&
               sender_.queued_count(partition) < QUEUED_BATCHES_MAX) {
            std::vector<kafka_wire::Record> records;
            for (std::size_t bytes = 0;
                 bytes < STEADY_BATCH_BYTES && queued_count_ < traffic_.offered_count();) {
                std::string value = traffic_.value_of(queued_count_++);
                bytes += value.size();
                records.push_back({std::nullopt, std::move(value),
                                   static_cast<std::int64_t>(node_.clock().wall_unix_ms())});
            }
            sender_.enqueue(partition, std::move(records));
        }
    }

    Result<void> on_outcome(Fiber& fiber, const KafkaSender::Outcome& outcome) {
        if (outcome.is_fatal)
            return make_error(ErrorCode::DAMAGED, "Produce gets the fatal Kafka error " +
                                                      fmt::to_string(outcome.error));
        if (outcome.error == kafka_wire::NO_ERROR) {
            // The consumer verifies that each offset holds the message of that number.
            const auto last = static_cast<std::size_t>(outcome.end_offset - 1);
            return traffic_.on_acknowledged(last, last);
        }
        // Real clients refresh their metadata only for errors that say that it is out of date.
        if (outcome.error == kafka_wire::REQUEST_TIMED_OUT ||
            outcome.error == kafka_wire::NOT_ENOUGH_REPLICAS ||
            outcome.error == kafka_wire::NOT_ENOUGH_REPLICAS_AFTER_APPEND ||
            outcome.error == kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER)
            return back_off(fiber);
        return check_kafka_error("Produce", outcome.error);
    }

    void on_disconnected() override {
        deadlines_.clear();
        sender_.on_disconnected();
    }

    KafkaSender sender_{
        {.library = rng_.one_in(2) ? KafkaSender::Library::LIBRDKAFKA : KafkaSender::Library::JAVA,
         .timeout_ms = static_cast<std::int32_t>(REQUEST_TIMEOUT.to_ms())}};
    std::size_t queued_count_ = 0;    // messages
    std::deque<MonoTime> deadlines_;  // of the requests in flight
};

// The only member of its group. It commits after each fetch that brought records.
class SteadyKafkaConsumer final : public SteadyKafkaClient {
  public:
    SteadyKafkaConsumer(SimNode& node, Traffic& traffic, std::size_t broker_count)
        : SteadyKafkaClient(node, traffic, broker_count),
          fetcher_(node, rng_,
                   {.broker_count = broker_count,
                    .timeout = REQUEST_TIMEOUT - milliseconds(FETCH_WAIT_MS)}) {
        fetcher_.on_asking = std::bind_front(&Traffic::set_follower, &traffic);
    }

  private:
    static constexpr std::int32_t SESSION_TIMEOUT_MS = 45'000;
    static constexpr std::int32_t FETCH_WAIT_MS = 500;
    static constexpr Duration HEARTBEAT_EVERY = seconds(3);

    Result<void> step(Fiber& fiber) override {
        MORTAR_TRY(find_leader(fiber));
        if (!coordinator_.is_open())
            MORTAR_TRY(route_.connect_to_coordinator(fiber, coordinator_, member_.group));
        if (!is_member_) return join(fiber);
        if (now() >= next_heartbeat_at_) return heartbeat(fiber);
        return traffic_.settled_count() < traffic_.received_count() ? commit(fiber) : fetch(fiber);
    }

    Result<void> join(Fiber& fiber) {
        const std::string& topic = traffic_.plan().topic;
        const kafka_wire::JoinGroupRequest request{
            .group = member_.group,
            .session_timeout_ms = SESSION_TIMEOUT_MS,
            .rebalance_timeout_ms = SESSION_TIMEOUT_MS,
            .member = member_.member,
            .protocol_type = "consumer",
            .protocols = {{"range", kafka_wire::encode(kafka_wire::Subscription{{topic}})}}};
        const auto joined = MORTAR_TRY(call(fiber, coordinator_, request));
        if (joined.code == kafka_wire::NO_ERROR || joined.code == kafka_wire::MEMBER_ID_REQUIRED)
            member_.member.member_id = joined.member_id;
        if (joined.code == kafka_wire::MEMBER_ID_REQUIRED) return {};
        if (joined.code != kafka_wire::NO_ERROR) return on_group_error("JoinGroup", joined.code);
        member_.generation = joined.generation;
        kafka_wire::Assignment all;
        kafka_wire::add_partition(all.topics, topic, 0);
        const kafka_wire::SyncGroupRequest sync{
            member_,
            {{member_.member.member_id, kafka_wire::encode(all)}},
            request.protocol_type,
            joined.protocol};
        const kafka_wire::Code error = MORTAR_TRY(call(fiber, coordinator_, sync)).code;
        is_member_ = error == kafka_wire::NO_ERROR;
        return on_group_error("SyncGroup", error);
    }

    Result<void> heartbeat(Fiber& fiber) {
        next_heartbeat_at_ = now() + HEARTBEAT_EVERY;
        const auto response =
            MORTAR_TRY(call(fiber, coordinator_, kafka_wire::HeartbeatRequest{member_}));
        return on_group_error("Heartbeat", response.code);
    }

    Result<void> fetch(Fiber& fiber) {
        constexpr auto BYTES_MAX = static_cast<std::int32_t>(STEADY_BATCH_BYTES);
        kafka_wire::FetchRequest request{
            .wait_ms_max = FETCH_WAIT_MS, .bytes_min = 1, .bytes_max = BYTES_MAX};
        kafka_wire::add_partition(request.topics, traffic_.plan().topic,
                                  {0, position(), BYTES_MAX});
        const auto response = MORTAR_TRY(fetcher_.fetch(fiber, leader_, std::move(request)));
        MORTAR_TRY(check_kafka_error("Fetch", response.code));
        const kafka_wire::FetchResponse::Partition& fetched =
            response.topics.at(0).partitions.at(0);
        MORTAR_TRY(check_kafka_error("Fetch", fetched.code));
        const auto batches = kafka_wire::decode_batches(fetched.batches);
        if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "a fetched batch");
        for (const kafka_wire::Batch& batch : *batches) {
            for (const kafka_wire::Record& record : batch.records)
                MORTAR_TRY(traffic_.on_received(static_cast<std::uint64_t>(record.offset),
                                                record.value.value_or("")));
        }
        return {};
    }

    Result<void> commit(Fiber& fiber) {
        kafka_wire::OffsetCommitRequest request{member_};
        kafka_wire::add_partition(request.topics, traffic_.plan().topic, {0, position()});
        const auto response = MORTAR_TRY(call(fiber, coordinator_, std::move(request)));
        const kafka_wire::Code error = response.topics.at(0).partitions.at(0).code;
        if (error == kafka_wire::NO_ERROR) traffic_.on_settled();
        return on_group_error("OffsetCommit", error);
    }

    // An error that calls for a new JoinGroup is no failure.
    Result<void> on_group_error(const char* api, kafka_wire::Code error) {
        if (error != kafka_wire::UNKNOWN_MEMBER_ID && error != kafka_wire::ILLEGAL_GENERATION &&
            error != kafka_wire::REBALANCE_IN_PROGRESS)
            return check_kafka_error(api, error);
        is_member_ = false;
        if (error == kafka_wire::UNKNOWN_MEMBER_ID) member_.member.member_id.clear();
        return {};
    }

    void on_disconnected() override { coordinator_.close(); }
    std::int64_t position() const { return static_cast<std::int64_t>(traffic_.received_count()); }

    ReplicaFetcher fetcher_;
    KafkaConnection coordinator_{node_, rng_};
    kafka_wire::MemberClaim member_{traffic_.plan().topic};
    bool is_member_ = false;
    MonoTime next_heartbeat_at_;
};

}  // namespace

std::unique_ptr<SteadyClient> make_steady_kafka_producer(SimNode& node, Traffic& traffic,
                                                         std::size_t broker_count) {
    return std::make_unique<SteadyKafkaProducer>(node, traffic, broker_count);
}

std::unique_ptr<SteadyClient> make_steady_kafka_consumer(SimNode& node, Traffic& traffic,
                                                         std::size_t broker_count) {
    return std::make_unique<SteadyKafkaConsumer>(node, traffic, broker_count);
}

}  // namespace mortar::sim
