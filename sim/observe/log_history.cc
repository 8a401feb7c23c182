#include "sim/observe/log_history.h"

#include "io-sim/sim_cpu.h"
#include "sim/image/salvaged_records.h"

namespace mortar::sim {

std::optional<SeenRecord> LogHistory::find(PartitionKey log, std::uint64_t sequence) {
    const WorkScope unmetered(nullptr);  // a checker may ask from a broker's fiber
    if (const auto trimmed = trimmed_.find(log); trimmed != trimmed_.end()) {
        if (const SeenRecord* record = find_covering(trimmed->second, sequence)) return *record;
    }
    if (const SeenRecord* record = find_on_majority(log, Sequence(sequence))) return *record;
    return find_on_newest_replica(log, Sequence(sequence));
}

const SeenRecord* LogHistory::find_on_majority(PartitionKey log, Sequence sequence) {
    std::map<std::uint32_t, BrokerSet> holders;  // by leader epoch
    for (std::size_t broker = 0; broker < world_.durable.size(); ++broker) {
        const SeenRecord* record = logs_->find(broker, log, sequence, DurableLogs::Read::ON);
        if (record != nullptr && world_.is_majority(holders[record->leader_epoch].set(broker),
                                                    LeaderEpoch(record->leader_epoch)))
            return record;
    }
    return nullptr;
}

// One disk of the majority is corrupt or lost, and the third may hold a deposed leader's record.
std::optional<SeenRecord> LogHistory::find_on_newest_replica(PartitionKey log, Sequence sequence) {
    std::optional<SeenRecord> newest;
    std::pair<LeaderEpoch, std::uint32_t> newest_rank;
    for (std::size_t broker = 0; broker < world_.durable.size(); ++broker) {
        const Image& image = world_.durable[broker];
        const auto consider = [&](const SeenRecord& record) {
            const std::pair rank(read_state(image).value_or(SeenState{}).installed_epoch,
                                 record.leader_epoch);
            if (!newest || rank > newest_rank) newest = record;
            newest_rank = std::max(newest_rank, rank);
            return false;
        };
        logs_->doubt(broker, log);
        if (const SeenRecord* record = logs_->find(broker, log, sequence, DurableLogs::Read::ON)) {
            consider(*record);
        } else if (world_.corruptions.affects(broker, log)) {
            SalvagedRecords& salvaged = *world_.corruptions.salvaged(broker);
            salvaged.add_log(image, log);
            (void)salvaged.contains(log, sequence, consider);
        }
    }
    return newest;
}

SeenMarker LogHistory::outcome_of(PartitionKey log, const SeenRecord& message) {
    if (!message.is_transactional) return SeenMarker::COMMIT;
    std::optional<SeenRecord> later = message;
    while (later &&
           (later->marker == SeenMarker::NONE || later->producer_id != message.producer_id))
        later = find(log, std::max(later->sequence, later->span.last) + 1);
    return later ? later->marker : SeenMarker::NONE;
}

std::optional<Sequence> LogHistory::first_message(PartitionKey log, Sequence first, Sequence last,
                                                  ReadIsolation isolation) {
    if (first > last) return std::nullopt;
    const std::uint64_t compacted = world_.compacted_through(log).value;
    for (std::uint64_t next = first.value; next <= last.value; ++next) {
        if (next <= compacted && compacted_away_[log].contains(next)) continue;
        const std::optional<SeenRecord> record = find(log, next);
        // A response may leave after the files of its topic.
        if (!record && world_.may_be_deleted(log.topic_id)) break;
        if (!record) return Sequence(next);
        const bool is_hidden = record->is_gap || (isolation == ReadIsolation::COMMITTED &&
                                                  outcome_of(log, *record) == SeenMarker::ABORT);
        if (!is_hidden) return Sequence(next);
        next = record->sequence;
    }
    return std::nullopt;
}

std::optional<Sequence> LogHistory::first_unstable(PartitionKey log, Sequence through) {
    Transactions& known = transactions_[log];
    while (known.read_through < through.value) {
        const std::optional<SeenRecord> record = find(log, known.read_through + 1);
        if (!record) break;
        known.read_through = std::max(record->sequence, record->span.last);
        if (record->marker != SeenMarker::NONE) {
            if (const auto ended = known.open.extract(record->producer_id))
                known.markers[ended.mapped()] = record->sequence;
        } else if (record->is_transactional &&
                   known.open.emplace(record->producer_id, record->sequence).second) {
            known.markers[record->sequence] = UINT64_MAX;
        }
    }
    for (const auto& [first, marker] : known.markers) {
        if (first <= through.value && marker > through.value) return Sequence(first);
    }
    return std::nullopt;
}

std::optional<std::uint64_t> LogHistory::kafka_bytes_after(PartitionKey log, Sequence after) {
    std::uint64_t bytes = 0;
    for (std::optional<SeenRecord> record = find(log, after.value + 1); record;
         record = find(log, record->span.last + 1)) {
        if (record->span.kafka_bytes == 0 || record->is_plain()) return std::nullopt;
        bytes += record->span.kafka_bytes;
    }
    return bytes;
}

}  // namespace mortar::sim
