// The Kafka reader of the object storage episode. It fetches from old offsets at both isolation levels, and asks for the offsets
// of times and the ends of leader epochs, in every topic that has objects. Checkers 72, 75 and 91 judge most of what it gets.
#include "sim/base/fetch_plan.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/workload/archive.h"
#include "sim/workload/kafka_episode.h"
#include "sim/workload/replica_fetcher.h"

namespace mortar::sim {
namespace {

class ArchiveFetcher final : public KafkaEpisode {
  public:
    ArchiveFetcher(RunState& state, std::shared_ptr<Archive> archive)
        : KafkaEpisode(state, "archive-fetcher", nullptr), archive_(std::move(archive)) {
        ++archive_->client_count;
    }

  private:
    using Offsets = std::map<PartitionKey, std::pair<std::string, std::int64_t>>;

    Result<void> run(Fiber& fiber) override {
        // Some topics have zstd batches, which earlier versions cannot carry.
        leader_.draw_version(kafka_wire::api::FETCH, 10, 12);
        MORTAR_TRY(repeat(fiber, "read old records", [&] { return step(fiber); }));
        for (const ColdPartition& partition : cold_partitions(state_))
            MORTAR_TRY(fetch_all(fiber, partition));
        disconnect();
        --archive_->client_count;
        return {};
    }

    Result<bool> step(Fiber& fiber) {
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(1, 300))));
        const std::vector<ColdPartition> all = cold_partitions(state_);
        if (all.empty() || !faults_on()) return !faults_on();
        MORTAR_TRY(connect(fiber));
        for (const ColdPartition& each : all)
            if (each.topic == Archive::TOPIC) MORTAR_TRY(fetch_aborted(fiber, each));
        const ColdPartition& partition = all[rng_.below(all.size())];
        if (rng_.one_in(4)) {
            MORTAR_TRY(search(fiber, partition));
        } else if (rng_.one_in(6)) {
            MORTAR_TRY(find_epoch_end(fiber, partition));
        } else {
            MORTAR_TRY(fetch_some(fiber, all));
        }
        return false;
    }

    Result<void> connect(Fiber& fiber) {
        return leader_.is_open() ? Result<void>()
                                 : route_.connect_to_leader(fiber, leader_, Archive::TOPIC);
    }

    Result<void> search(Fiber& fiber, const ColdPartition& partition) {
        const auto time =
            static_cast<std::int64_t>(draw_cold_time(state_, partition.log, true, rng_));
        kafka_wire::ListOffsetsRequest request{
            .isolation_level = static_cast<std::int8_t>(rng_.below(2)),
            .timeout_ms = kafka_wire::LIST_TIMEOUT_MS};
        kafka_wire::add_partition(
            request.topics, partition.topic,
            {partition.log.partition.value, rng_.one_in(8) ? kafka_wire::EARLIEST_TIME : time});
        const Sequence local_after = state_.view.local_after(partition.log);
        const auto listed = MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).partitions.at(0);
        MORTAR_SOMETIMES(
            listed.timestamp_unix_ms >= 0 && std::cmp_less(listed.offset, local_after.value),
            "objects: a Kafka search by time ends in the store");
        return check("ListOffsets", listed.code);
    }

    Result<void> find_epoch_end(Fiber& fiber, const ColdPartition& partition) {
        const PartitionKey log = partition.log;
        const Sequence position = draw_cold_position(state_, log, rng_);
        const std::optional<SeenRecord> record = state_.history.find(log, position.value);
        const Sequence local_after = state_.view.local_after(log);
        if (!record || position > local_after) return {};
        // Kafka's clients count the epochs from 0.
        const auto asked = static_cast<std::int32_t>(record->leader_epoch - 1);
        kafka_wire::OffsetForLeaderEpochRequest request;
        kafka_wire::add_partition(request.topics, partition.topic,
                                  {log.partition.value, -1, asked});
        const auto end = MORTAR_TRY(leader_.call(fiber, request)).topics.at(0).partitions.at(0);
        MORTAR_TRY(check("OffsetForLeaderEpoch", end.code));
        state_.tier->on_epoch_end(log, position, local_after, end.offset);
        return {};
    }

    Result<void> fetch_some(Fiber& fiber, const std::vector<ColdPartition>& all) {
        Offsets offsets;
        do {
            const ColdPartition& partition = all[rng_.below(all.size())];
            const Sequence position = draw_cold_position(state_, partition.log, rng_);
            offsets[partition.log] = {partition.topic, position.value - 1};
        } while (rng_.one_in(2));
        const bool reads_committed = rng_.one_in(2);
        do {
            const std::int64_t bytes_max = rng_.one_in(2) ? rng_.between(1, 3'000) : 1 << 20;
            MORTAR_TRY(fetch(fiber, offsets, reads_committed, bytes_max));
        } while (!offsets.empty() && !rng_.one_in(3));
        return {};
    }

    // Reads a partition from its first aborted record, if that is in the store.
    Result<void> fetch_aborted(Fiber& fiber, const ColdPartition& partition) {
        const PartitionKey log = partition.log;
        for (Sequence next = state_.view.trimmed_through(log).next();
             next <= state_.view.local_after(log); next = next.next()) {
            const std::optional<SeenRecord> record = state_.history.find(log, next.value);
            if (!record) break;
            // One gap can cover billions of sequences.
            next = std::max(next, Sequence(record->sequence));
            if (state_.history.outcome_of(log, *record) != SeenMarker::ABORT) continue;
            Offsets offsets{{log, {partition.topic, static_cast<std::int64_t>(next.value) - 1}}};
            return fetch(fiber, offsets, true, 1 << 20);
        }
        return {};
    }

    // Advances the offsets, and drops those that are out of range.
    Result<void> fetch(Fiber& fiber, Offsets& offsets, bool reads_committed,
                       std::int64_t bytes_max) {
        kafka_wire::FetchRequest request{
            .wait_ms_max = static_cast<std::int32_t>(rng_.between(0, 500)),
            .bytes_min = 1,
            .bytes_max = static_cast<std::int32_t>(bytes_max),
            .isolation_level = static_cast<std::int8_t>(reads_committed)};
        std::map<KafkaPartition, std::pair<PartitionKey, Sequence>> local_starts;
        for (const auto& [log, position] : offsets) {
            kafka_wire::add_partition(request.topics, position.first,
                                      {log.partition.value, position.second, request.bytes_max});
            local_starts[{position.first, log.partition.value}] = {log,
                                                                   state_.view.local_after(log)};
        }
        const auto response = MORTAR_TRY(fetcher_.fetch(fiber, leader_, request));
        MORTAR_TRY(check("Fetch", response.code));
        for (const auto& topic : response.topics) {
            for (const kafka_wire::FetchResponse::Partition& fetched : topic.partitions) {
                const auto [log, local_after] = local_starts.at({topic.name, fetched.index});
                if (fetched.code == kafka_wire::OFFSET_OUT_OF_RANGE) {
                    offsets.erase(log);
                    continue;
                }
                MORTAR_TRY(check("Fetch", fetched.code));
                MORTAR_TRY(advance(offsets.at(log).second, fetched, local_after));
            }
        }
        return {};
    }

    static Result<void> advance(std::int64_t& offset,
                                const kafka_wire::FetchResponse::Partition& fetched,
                                Sequence local_after) {
        const auto batches = kafka_wire::decode_batches(fetched.batches);
        if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "a fetched batch");
        if (batches->empty()) return {};
        const bool is_cold = std::cmp_less(offset, local_after.value);
        MORTAR_SOMETIMES(is_cold, "objects: a fetch gets records from the store");
        MORTAR_SOMETIMES(is_cold && !fetched.aborted.empty(),
                         "objects: a fetch from the store lists aborted transactions");
        offset = batches->back().end_offset;
        return {};
    }

    // After the faults, each record that is only in the store can be fetched.
    Result<void> fetch_all(Fiber& fiber, const ColdPartition& partition) {
        const PartitionKey log = partition.log;
        const Sequence last = state_.view.local_after(log);
        const bool reads_committed = rng_.one_in(2);
        Offsets offsets;
        return repeat(fiber, "fetch all that is in the store", [&]() -> Result<bool> {
            const auto start = static_cast<std::int64_t>(state_.view.trimmed_through(log).value);
            const std::int64_t next = std::max(start, offsets[log].second);
            if (std::cmp_greater_equal(next, last.value) ||
                state_.view.may_be_deleted(log.topic_id))
                return true;
            offsets[log] = {partition.topic, next};
            MORTAR_TRY(connect(fiber));
            MORTAR_TRY(fetch(fiber, offsets, reads_committed, 1 << 20));
            return false;
        });
    }

    std::shared_ptr<Archive> archive_;
    ReplicaFetcher fetcher_{node_,
                            rng_,
                            {.broker_count = state_.brokers.size(),
                             .has_racks = fetch_source(state_.params) != FetchFrom::LEADER}};
};

}  // namespace

std::unique_ptr<Episode> make_archive_fetcher(RunState& state, std::shared_ptr<Archive> archive) {
    return std::make_unique<ArchiveFetcher>(state, std::move(archive));
}

}  // namespace mortar::sim
