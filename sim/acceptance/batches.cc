// One partition holds native and Kafka batches. Retries, reads, seeks, purges, corruption and a restore each meet the inside of one.
#include <fmt/format.h>

#include <algorithm>

#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/kafka_group_client.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"
#include "sim/workload/raw_connection.h"

namespace mortar::sim {
namespace {

class StoredBatchesTest {
  public:
    explicit StoredBatchesTest(Site& site)
        : site_(site),
          cluster_(site.cluster()),
          rng_(cluster_.rng()),
          node_(cluster_.world().add_node("pipelining")),
          client_(cluster_),
          kafka_(cluster_) {}

    Result<void> run() {
        for (const auto& broker : cluster_.brokers())
            broker->configure = [](BrokerOptions& options) {
                options.care.scrub_pause = seconds(2);
            };
        log_ = MORTAR_TRY(client_.create_topic(TOPIC));
        MORTAR_TRY(fill());
        MORTAR_TRY(expect_messages(draw_inside(rng_.below(BATCH_COUNT))));
        MORTAR_TRY(corrupt_different_batches());
        if (rng_.one_in(3)) return lose_a_batch();
        const std::uint64_t start = draw_inside(rng_.below(BATCH_COUNT));
        MORTAR_TRY(client_.seek(TOPIC, "workers", Sequence(start)));
        MORTAR_TRY(client_.purge(TOPIC));
        MORTAR_TRY(expect_start(start));
        MORTAR_TRY(rng_.one_in(3) ? site_.restart_all() : restore());
        MORTAR_TRY(resend_all());
        MORTAR_TRY(expect_start(start));
        MORTAR_TRY(client_.consume(TOPIC, "workers", "r"));
        return client_.consume(std::string(TOPIC) + ".dlq", "readers", "a");
    }

  private:
    static constexpr const char* TOPIC = "batches";
    static constexpr std::uint64_t BATCH_SIZE = 6;  // messages
    static constexpr std::uint64_t NATIVE_COUNT = 3;
    static constexpr std::uint64_t BATCH_COUNT = NATIVE_COUNT + 5;  // and one for each codec
    static constexpr std::uint64_t LAST = BATCH_COUNT * BATCH_SIZE;

    static std::string value_at(std::uint64_t sequence) { return fmt::format("{:.<60}", sequence); }

    // Any of its sequences but the first.
    std::uint64_t draw_inside(std::uint64_t batch) {
        return batch * BATCH_SIZE + 2 + rng_.below(BATCH_SIZE - 1);
    }

    // Each burst repeats the end of the one before. The segment gets four writes: of batches 0 and 1, 2, 3 to 6, and 7.
    Result<void> fill() {
        for (std::uint64_t i = 0; i < NATIVE_COUNT; ++i) {
            MORTAR_TRY(pipeline(i == 0 ? 1 : draw_inside(i - 1), (i + 1) * BATCH_SIZE));
            if (i > 0) MORTAR_TRY(restart_cleanly());
        }
        MORTAR_TRY(produce_until(BATCH_COUNT - 1));
        MORTAR_TRY(restart_cleanly());
        MORTAR_TRY(produce_until(BATCH_COUNT));
        MORTAR_TRY(site_.fail_over());
        MORTAR_TRY(resend_all());
        return cluster_.expect(are_all_intact(), "a burst of PUBs or a Kafka batch is one record");
    }

    Result<void> resend_all() {
        MORTAR_TRY(pipeline(draw_inside(0), NATIVE_COUNT * BATCH_SIZE));
        return produce_until(BATCH_COUNT);
    }

    // In one write, which ends with a second copy of one message.
    Result<void> pipeline(std::uint64_t first, std::uint64_t last) {
        const BrokerNode& leader = *MORTAR_TRY(cluster_.await_healthy());
        std::vector<std::uint64_t> numbers;
        for (std::uint64_t number = first; number <= last; ++number)
            numbers.push_back(number);
        numbers.push_back(last - rng_.below(BATCH_SIZE));
        return cluster_.call(node_, "pipelined PUBs get OK", [&](Fiber& fiber) -> Result<void> {
            const std::string address = fmt::format("{}:{}", leader.name(), CLIENT_PORT);
            RawConnection connection(node_.clock(),
                                     MORTAR_TRY(node_.net().connect(fiber, address, NEVER)));
            connection.queue(oldest_connect_for(log_.topic_id));
            MORTAR_TRY(connection.flush(fiber));
            MORTAR_TRY(connection.receive(fiber, NEVER));
            for (const std::uint64_t number : numbers)
                connection.queue(wire::Pub{log_.topic_id,
                                           log_.partition,
                                           ProducerId(1),
                                           ProducerSeq(number),
                                           0,
                                           {},
                                           as_byte_span(value_at(number))});
            MORTAR_TRY(connection.flush(fiber));
            for (const std::uint64_t number : numbers) {
                const RawConnection::Frame frame = MORTAR_TRY(connection.receive(fiber, NEVER));
                const wire::Ok ok = MORTAR_TRY(wire::decode_ok(frame.payload));
                const Sequence sequence = MORTAR_TRY(wire::decode_pub_result(ok.result)).sequence;
                MORTAR_TRY(
                    cluster_.expect(Got(sequence.value) == number, "a PUB keeps its sequence"));
            }
            return {};
        });
    }

    Result<void> produce_until(std::uint64_t batch_count) {
        for (std::uint64_t i = 0; i < batch_count - NATIVE_COUNT; ++i) {
            const std::uint64_t offset = (NATIVE_COUNT + i) * BATCH_SIZE;
            kafka_wire::Batch batch{2,
                                    0,
                                    static_cast<std::int32_t>(i * BATCH_SIZE),
                                    {},
                                    static_cast<kafka_wire::Codec>(i)};
            while (batch.count() < BATCH_SIZE)
                batch.records.push_back({.value = value_at(offset + batch.count() + 1)});
            const std::int64_t stored = MORTAR_TRY(kafka_.produce(TOPIC, batch));
            MORTAR_TRY(cluster_.expect(std::cmp_equal(stored, offset), "a batch keeps its offset"));
        }
        return {};
    }

    bool are_all_intact() const {
        return std::ranges::all_of(cluster_.brokers(), [this](const auto& broker) {
            const std::vector<SeenRecord> messages =
                LogFollower(directory()).advance(broker->durable_image());
            return messages.size() == LAST &&
                   std::ranges::all_of(messages, [](const SeenRecord& each) {
                       return each.span.last - each.span.first + 1 == BATCH_SIZE;
                   });
        });
    }

    // Through both protocols.
    Result<void> expect_messages(std::uint64_t from) {
        const bool has_gap = lost_batch_.has_value();
        const ByteVector result = MORTAR_TRY(
            client_.send(client::encoded(wire::Read{.topic_id = log_.topic_id,
                                                    .positions = {{log_.partition, Sequence(from)}},
                                                    .passes_gaps = has_gap})));
        const std::vector<wire::StoredMessage> messages =
            has_gap ? MORTAR_TRY(wire::decode_read_result_with_gaps(result)).messages
                    : MORTAR_TRY(wire::decode_read_result(result));
        std::map<std::uint64_t, std::string> expected;
        std::map<std::uint64_t, std::string> seen;
        for (std::uint64_t sequence = from; sequence <= LAST; ++sequence) {
            if ((sequence - 1) / BATCH_SIZE != lost_batch_) expected[sequence] = value_at(sequence);
        }
        for (const wire::StoredMessage& message : messages)
            seen[message.sequence.value] = as_string_view(message.value);
        MORTAR_TRY(
            cluster_.expect(Got(seen) == expected, "a READ returns all from its position on"));
        seen.clear();
        for (const kafka_wire::Batch& batch :
             MORTAR_TRY(kafka_.fetch(TOPIC, static_cast<std::int64_t>(from) - 1))) {
            // A control batch takes a consumer past a gap at the end.
            if (has_gap && batch.is_control) continue;
            for (const kafka_wire::Record& record : batch.records)
                seen[static_cast<std::uint64_t>(record.offset) + 1] = record.value.value_or("");
        }
        seen.erase(seen.upper_bound(trimmed_through(cluster_, log_).value), seen.lower_bound(from));
        return cluster_.expect(Got(seen) == expected,
                               "a Fetch returns the same, and nothing purged");
    }

    Result<void> expect_start(std::uint64_t start) {
        MORTAR_TRY(
            expect_trimmed(cluster_, log_, start - 1, "a partition starts where it was told"));
        const bool is_readable = MORTAR_TRY(cluster_.can_read(TOPIC, Sequence(start - 1)));
        MORTAR_TRY(cluster_.expect(!is_readable, "a removed message cannot be read"));
        return start > LAST ? Result<void>() : expect_messages(start);
    }

    // Afterwards all records are in the segments, and in no journal or cache.
    Result<void> restart_cleanly() {
        MORTAR_TRY(cluster_.await_healthy());
        for (const auto& broker : cluster_.brokers())
            MORTAR_TRY(site_.stop(*broker));
        return site_.restart_all();
    }

    // Flips a bit in one batch on each broker.
    Result<void> corrupt(const std::array<std::uint64_t, 3>& batches) {
        MORTAR_TRY(restart_cleanly());
        const std::uint64_t rotation = rng_.below(batches.size());
        for (const auto& broker : cluster_.brokers()) {
            SimDisk& disk = broker->node().disk();
            const std::uint64_t last =
                (batches.at((broker->index() + rotation) % batches.size()) + 1) * BATCH_SIZE;
            for (const std::string& path : log_files(disk, directory(), ".seg")) {
                const ByteVector bytes = disk.durable_read_part(path, 0, UINT32_MAX);
                for (const auto [begin, end] : find_spanning_records(bytes)) {
                    const auto record = parse_seen_record(ByteSpan(bytes).subspan(begin));
                    if (record && record->last() == last)
                        disk.flip_bit(path, begin + rng_.below(end - begin), 0);
                }
            }
        }
        return cluster_.expect(!are_all_intact(), "a batch is corrupted");
    }

    Result<void> corrupt_different_batches() {
        MORTAR_TRY(corrupt({rng_.below(2), 2, NATIVE_COUNT + rng_.below(4)}));
        MORTAR_TRY(cluster_.await("replicas with different corrupt batches repair each other",
                                  CATCH_UP_WITHIN, [this] { return are_all_intact(); }));
        MORTAR_TRY(cluster_.await_healthy());
        return expect_messages(1);
    }

    Result<void> lose_a_batch() {
        const std::uint64_t batch = rng_.below(BATCH_COUNT);
        MORTAR_TRY(corrupt({batch, batch, batch}));
        for (const auto& broker : cluster_.brokers())
            cluster_.restart(*broker);
        MORTAR_TRY(cluster_.await("the partition goes offline", CATCH_UP_WITHIN, [this] {
            if (cluster_.leader() == nullptr) return false;
            const auto named = cluster_.leader()->broker()->node_status().quarantined_partitions;
            return !named.empty() && named.front().is_offline;
        }));
        const wire::ManageResult loss =
            MORTAR_TRY(client_.manage(TOPIC, {wire::ManageAction::ASSESS_LOSS}));
        // Without its first batch, the partition simply starts later.
        const std::uint64_t through = loss.removed_count;
        MORTAR_TRY(cluster_.expect(
            through == (batch == 0 ? BATCH_SIZE : 0) && loss.kept_count == LAST - BATCH_SIZE,
            fmt::format("only batch {} is lost, but {} messages after {} are kept", batch,
                        loss.kept_count, through)));
        site_.excuse_given_up_messages();
        MORTAR_TRY(client_.manage(
            TOPIC, {.action = wire::ManageAction::GIVE_UP, .lost_through = Sequence(through)}));
        MORTAR_TRY(cluster_.await_healthy());
        lost_batch_ = batch;
        MORTAR_TRY(through > 0 ? expect_start(through + 1) : expect_messages(1));
        const Sequence next = MORTAR_TRY(client_.publish(log_));
        const std::uint64_t jumped = batch + 1 == BATCH_COUNT ? JUMP_SPAN_MIN : 0;
        return cluster_.expect(Got(next) == Sequence(LAST + jumped + 1),
                               "no sequence is used twice");
    }

    Result<void> restore() {
        const ByteVector archive = MORTAR_TRY(cluster_.take_backup());
        for (const auto& broker : cluster_.brokers()) {
            cluster_.kill(*broker);
            broker->node().disk().wipe();
            broker->on_wiped();
            MORTAR_TRY(site_.restore(*broker, archive));
        }
        return site_.restart_all();
    }

    std::string directory() const { return partition_folder(log_.topic_id.value, 0); }

    Site& site_;
    DrillCluster& cluster_;
    Rng& rng_;
    SimNode& node_;
    TestClient client_;
    KafkaGroupClient kafka_;
    PartitionKey log_;
    std::optional<std::uint64_t> lost_batch_;
};

}  // namespace

Result<void> accept_batches(Site& site) {
    return StoredBatchesTest(site).run();
}

}  // namespace mortar::sim
