// Producers offer more than links and disks can carry. They are slowed down, and each record is stored once.
#include <fmt/format.h>

#include <algorithm>
#include <list>

#include "core/produce/commit_waiters.h"
#include "sim/acceptance/acceptance.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/workload/kafka_connection.h"
#include "sim/workload/kafka_sender.h"
#include "sim/workload/raw_connection.h"

namespace mortar::sim {
namespace {

using KafkaLibrary = KafkaSender::Library;

// It sends batches of one record to one partition, as fast as its library would.
class EagerProducer {
  public:
    EagerProducer(DrillCluster& cluster, KafkaSender::Partition partition,
                  const KafkaSender::Settings& settings)
        : cluster_(cluster),
          node_(cluster.world().add_node(
              fmt::format("eager-{}-{}", partition.first, partition.second))),
          partition_(std::move(partition)),
          sender_(settings) {}
    ~EagerProducer() {
        if (node_.alive()) node_.kill();
    }
    EagerProducer(const EagerProducer&) = delete;
    EagerProducer& operator=(const EagerProducer&) = delete;

    // On a new connection. The pause follows the first request.
    void start(const BrokerNode& leader, std::int64_t count, std::size_t value_bytes,
               Duration pause = {}) {
        is_done_ = false;
        node_.scheduler().spawn("app.eager", [=, this, &leader](Fiber& fiber) {
            outcome_ = connect(fiber, leader);
            for (std::int64_t i = 0; i < count && outcome_.ok(); ++i)
                sender_.enqueue(partition_, {{.value = std::string(value_bytes, 'v')}});
            if (outcome_.ok()) outcome_ = flush(fiber, pause);
            is_done_ = true;
        });
    }

    Result<void> expect_stored(std::int64_t count) {
        MORTAR_TRY(cluster_.await("a Kafka producer gets through", seconds(60),
                                  [this] { return is_done_; }));
        MORTAR_TRY(outcome_);
        return cluster_.expect(Got(end_offset_) == count,
                               fmt::format("{} stores each record once: {} for {} sent",
                                           node_.name(), end_offset_, count));
    }
    const std::vector<kafka_wire::Code>& errors() const { return errors_; }

  private:
    Result<void> connect(Fiber& fiber, const BrokerNode& leader) {
        MORTAR_TRY(
            connection_.open(fiber, kafka_address(leader.index(), cluster_.brokers().size())));
        if (sender_.needs_id())
            sender_.set_id(MORTAR_TRY(connection_.call(fiber,
                                                       kafka_wire::InitProducerIdRequest{
                                                           .transaction_timeout_ms = INT32_MAX}))
                               .producer_id);
        return {};
    }

    Result<void> flush(Fiber& fiber, Duration pause) {
        while (!sender_.is_idle()) {
            if (std::optional<kafka_wire::ProduceRequest> request = sender_.next_request()) {
                MORTAR_TRY(connection_.send(fiber, std::move(*request)));
                MORTAR_TRY(node_.scheduler().sleep_until(
                    fiber, node_.clock().now() + std::exchange(pause, {})));
                continue;
            }
            const auto response =
                MORTAR_TRY(connection_.receive<kafka_wire::ProduceRequest>(fiber, NEVER));
            const KafkaSender::Outcome outcome = sender_.on_response(response).at(0);
            MORTAR_TRY(cluster_.expect(
                !outcome.is_fatal,
                fmt::format("a producer goes on, but gets Kafka error {}", outcome.error)));
            if (outcome.error == kafka_wire::NO_ERROR) {
                end_offset_ = outcome.end_offset;
            } else {
                errors_.push_back(outcome.error);
                pause = milliseconds(100);
            }
        }
        return {};
    }

    DrillCluster& cluster_;
    SimNode& node_;
    KafkaSender::Partition partition_;
    KafkaSender sender_;
    KafkaConnection connection_{node_, cluster_.rng()};
    Result<void> outcome_;
    bool is_done_ = false;
    std::int64_t end_offset_ = 0;
    std::vector<kafka_wire::Code> errors_;
};

Result<void> expect_only_slowed(DrillCluster& cluster, std::list<EagerProducer>& producers,
                                std::int64_t count) {
    for (EagerProducer& producer : producers) {
        MORTAR_TRY(producer.expect_stored(count));
        MORTAR_TRY(cluster.expect(producer.errors().empty(),
                                  "a Kafka producer gets no error before its timeout"));
    }
    return {};
}

// Of both libraries, with and without idempotence.
std::list<EagerProducer> default_producers(DrillCluster& cluster, const std::string& topic,
                                           std::int32_t count) {
    std::list<EagerProducer> producers;
    for (std::int32_t i = 0; i < count; ++i)
        producers.emplace_back(
            cluster, KafkaSender::Partition(topic, i),
            KafkaSender::Settings{i % 4 < 2 ? KafkaLibrary::LIBRDKAFKA : KafkaLibrary::JAVA,
                                  i % 2 == 1});
    return producers;
}

// The library would hide an error by retrying.
Result<void> pipeline_pubs(Fiber& fiber, SimNode& node, const BrokerNode& leader,
                           PartitionKey log) {
    constexpr int COUNT = 20;
    const std::string address = fmt::format("{}:{}", leader.name(), CLIENT_PORT);
    RawConnection connection(node.clock(), MORTAR_TRY(node.net().connect(fiber, address, NEVER)));
    connection.queue(oldest_connect_for(log.topic_id));
    const std::string value(10'000, 'n');
    for (int i = 0; i < COUNT; ++i)
        connection.queue(
            wire::Pub{log.topic_id, log.partition, {}, {}, 0, {}, as_byte_span(value)});
    MORTAR_TRY(connection.flush(fiber));
    for (int i = 0; i < 1 + COUNT; ++i) {
        const RawConnection::Frame response =
            MORTAR_TRY(connection.receive(fiber, node.clock().now() + QUORUM_TIMEOUT));
        if (response.op != wire::Op::OK) return make_error(ErrorCode::INTERNAL, "an ERR");
    }
    return {};
}

// Five seconds of traffic are offered at once.
Result<void> overload_links(DrillCluster& cluster) {
    constexpr std::uint16_t PRODUCER_COUNT = 12;
    constexpr std::int64_t BATCH_COUNT = 6;
    const TopicId topic = MORTAR_TRY(cluster.create_topic("bulk", PRODUCER_COUNT + 1));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const PartitionKey native{topic, PartitionIndex(PRODUCER_COUNT)};
    std::vector<PathFaultId> faults;
    // All links are slow, so the leader has no reason to resign.
    for (const auto& from : cluster.brokers()) {
        for (const auto& to : cluster.brokers()) {
            if (from == to) continue;
            const PathFault narrow{.latency = {}, .bytes_per_ms = cluster.rng().between(600, 700)};
            faults.push_back(
                cluster.world().network().break_path(from->node(), to->node(), narrow));
        }
    }
    std::list<EagerProducer> producers = default_producers(cluster, "bulk", PRODUCER_COUNT);
    for (EagerProducer& producer : producers)
        producer.start(leader, BATCH_COUNT, 45'000);
    cluster.wait(milliseconds(300));
    SimNode& node = cluster.world().add_node("pipelining");
    MORTAR_TRY(
        cluster.call(node, "a native producer gets its share without an error or a pause",
                     [&](Fiber& fiber) { return pipeline_pubs(fiber, node, leader, native); }));
    MORTAR_TRY(expect_only_slowed(cluster, producers, BATCH_COUNT));
    cluster.heal(faults);
    return {};
}

// An impatient producer's first batch times out and commits later. Its second times out before it is appended, and its third
// comes up when the disks are back.
Result<void> overload_disks(DrillCluster& cluster) {
    constexpr std::uint16_t PATIENT_COUNT = 4;
    constexpr std::int64_t BATCH_COUNT = 4;
    constexpr Duration PAUSE = milliseconds(2'500);
    MORTAR_TRY(cluster.create_topic("hang", PATIENT_COUNT + 1));
    const BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const MonoTime back_at =
        cluster.world().now() + milliseconds(cluster.rng().between(6'000, 8'000));
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().stalled_until = back_at;
    std::list<EagerProducer> patient = default_producers(cluster, "hang", PATIENT_COUNT);
    for (EagerProducer& producer : patient)
        producer.start(leader, BATCH_COUNT, 10, PAUSE);
    EagerProducer impatient(cluster, {"hang", PATIENT_COUNT}, {.timeout_ms = 3'000});
    impatient.start(leader, BATCH_COUNT, 10, PAUSE);
    MORTAR_TRY(cluster.await("a Kafka request fails at its own timeout", milliseconds(3'500), [&] {
        return impatient.errors() == std::vector{kafka_wire::REQUEST_TIMED_OUT};
    }));
    MORTAR_TRY(impatient.expect_stored(BATCH_COUNT));
    return expect_only_slowed(cluster, patient, BATCH_COUNT);
}

Result<void> replace_topic_of_producer(DrillCluster& cluster) {
    EagerProducer producer(
        cluster, {"replaced", 0},
        {cluster.rng().one_in(2) ? KafkaLibrary::LIBRDKAFKA : KafkaLibrary::JAVA});
    for (const std::int64_t count : {2, 7}) {
        MORTAR_TRY(cluster.create_topic("replaced"));
        const BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
        producer.start(leader, count, 10);
        MORTAR_TRY(producer.expect_stored(count));
        MORTAR_TRY(cluster.delete_topic("replaced"));
    }
    return {};
}

}  // namespace

Result<void> accept_overload(Site& site) {
    DrillCluster& cluster = site.cluster();
    for (const auto& broker : cluster.brokers())
        broker->configure = [](BrokerOptions& options) { options.flow = {}; };
    MORTAR_TRY(site.restart_all());
    site.excuse(KAFKA_RECORDS_CHECKER, "a producer continues its sequence in a new topic");
    MORTAR_TRY(replace_topic_of_producer(cluster));
    site.end_excuse(KAFKA_RECORDS_CHECKER);
    MORTAR_TRY(overload_links(cluster));
    return overload_disks(cluster);
}

}  // namespace mortar::sim
