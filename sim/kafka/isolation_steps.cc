// What readers and tools see of transactions, also after compaction.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/base/kafka_codec.h"
#include "sim/base/kafka_isolation.h"
#include "sim/kafka/transaction_steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::int32_t WHOLE_LOG_BYTES = 1 << 20;

struct Scan {
    TopicPartition partition;
    std::int64_t offset = 0;
    std::int8_t isolation_level = READ_COMMITTED;
    std::int32_t bytes_max = WHOLE_LOG_BYTES;
};

// It names the topic, whose id a restore may change.
FetchResponse::Partition fetch_once(Trial& trial, const Scan& scan) {
    const auto& [topic, index] = scan.partition;
    const Route route{0, trial.leader,
                      trial.number(api::FETCH.version_min, api::FETCH.topic_ids_since - 1)};
    const auto response = trial.talk.call(
        route, FetchRequest{.wait_ms_max = 0,
                            .bytes_min = 0,
                            .bytes_max = WHOLE_LOG_BYTES,
                            .topics = {{topic, {{index, scan.offset, scan.bytes_max}}}},
                            .isolation_level = scan.isolation_level});
    if (!trial.goes_on()) return {};
    const FetchResponse::Partition& fetched = response.topics.at(0).partitions.at(0);
    trial.talk.compare(HeartbeatResponse(), {fetched.code});
    return fetched;
}

// The offsets that a consumer hands out until it is at the end.
std::vector<std::int64_t> consume(Trial& trial, Scan scan) {
    const ModelPartition& log = trial.model.partition(scan.partition);
    const std::int64_t end =
        std::max(scan.offset, scan.isolation_level == READ_COMMITTED ? log.stable() : log.end());
    const auto with_ends = [](std::int64_t high_watermark, std::int64_t stable_end) {
        return FetchResponse{.topics = {{"", {{0, NO_ERROR, high_watermark, stable_end}}}}};
    };
    std::vector<std::int64_t> offsets;
    do {
        const FetchResponse::Partition fetched = fetch_once(trial, scan);
        trial.talk.compare(with_ends(log.end(), log.stable()),
                           with_ends(fetched.end, fetched.stable_end));
        const std::int64_t from = scan.offset;
        BatchFilter filter(fetched.aborted);
        for (const Batch& batch : decode_batches(fetched.batches).value_or(std::vector<Batch>())) {
            scan.offset = batch.end_offset;
            if (!filter.shows(batch) || scan.offset > end) continue;
            for (const Record& record : batch.records) {
                trial.talk.expect(record == log.records.at(static_cast<std::size_t>(record.offset)),
                                  "a record is fetched as it was produced");
                if (record.offset >= from) offsets.push_back(record.offset);
            }
        }
        trial.talk.expect(scan.offset == end || (scan.offset > from && scan.offset < end),
                          "a consumer advances to its end, and not beyond");
    } while (trial.goes_on() && scan.offset < end);
    return offsets;
}

void expect_offsets(Trial& trial, const std::vector<std::int64_t>& predicted,
                    const std::vector<std::int64_t>& seen) {
    trial.talk.expect(
        predicted == seen,
        predicted == seen ? "" : fmt::format("offsets {}, but got {}", predicted, seen));
}

std::vector<std::int64_t> committed_from(const ModelPartition& log, std::int64_t offset) {
    std::vector<std::int64_t> offsets;
    for (; offset < log.stable(); ++offset) {
        if (!log.hidden.contains(offset)) offsets.push_back(offset);
    }
    return offsets;
}

void check_committed(Trial& trial, const Scan& scan) {
    expect_offsets(trial, committed_from(trial.model.partition(scan.partition), scan.offset),
                   consume(trial, scan));
}

void describe_open_producers(Trial& trial, const TopicPartition& partition) {
    const auto response = trial.talk.call(trial.direct(api::DESCRIBE_PRODUCERS),
                                          DescribeProducersRequest{by_topic({partition})});
    if (!trial.goes_on()) return;
    const ModelPartition& log = trial.model.partition(partition);
    std::map<std::int64_t, std::int64_t> predicted;
    for (const auto& [producer_id, offsets] : log.open)
        predicted[producer_id] = std::max(log.start, *offsets.begin());
    std::map<std::int64_t, std::int64_t> seen;
    for (const auto& producer : response.topics.at(0).partitions.at(0).producers) {
        if (producer.transaction_offset >= 0)
            seen[producer.producer_id] = std::max(log.start, producer.transaction_offset);
    }
    trial.talk.expect(predicted == seen,
                      fmt::format("open transactions {}, but got {}", predicted, seen));
}

// Compaction stops at the stable offset and before the last batch, and keeps records without a key. Returns where it stops.
std::int64_t compact_in_model(ModelPartition& log) {
    if (log.batches.empty()) return 0;
    const std::int64_t end = std::min(log.stable(), log.batches.rbegin()->second.base_offset);
    std::set<std::string> later_keys;
    for (std::int64_t offset = end - 1; offset >= log.start; --offset) {
        const NullableString& key = log.records.at(static_cast<std::size_t>(offset)).key;
        if (!log.hidden.contains(offset) && key && !later_keys.insert(*key).second)
            log.hidden.insert(offset);
    }
    return end;
}

// It reads uncommitted records, so that aborted ones have to be gone too.
void await_compaction(Trial& trial, const TopicPartition& partition) {
    ModelPartition& log = trial.model.partition(partition);
    const auto is_beyond = [end = compact_in_model(log)](std::int64_t offset) {
        return offset >= end;
    };
    std::vector<std::int64_t> predicted = committed_from(log, log.start);
    std::erase_if(predicted, is_beyond);
    const MonoTime limit = trial.now() + seconds(10);
    std::vector<std::int64_t> seen;
    do {
        trial.cluster.wait(milliseconds(300));
        seen = consume(trial, {partition, log.start, 0});
        std::erase_if(seen, is_beyond);
    } while (trial.goes_on() && seen != predicted && trial.now() < limit);
    expect_offsets(trial, predicted, seen);
}

void configure_transaction_topic(Trial& trial, const std::vector<ConfigChange>& settings) {
    trial.talk.check(trial.direct(api::ALTER_CONFIGS),
                     AlterConfigsRequest{{{.name = TRANSACTION_TOPIC, .changes = settings}}},
                     {{{.name = TRANSACTION_TOPIC}}});
}

}  // namespace

// The model cannot know its timestamp, nor which leader has written it.
void adopt_marker(Trial& trial, const TopicPartition& partition, std::int64_t producer_id,
                  Marker marker) {
    ModelPartition& log = trial.model.partition(partition);
    const auto batches = decode_batches(fetch_once(trial, {partition, log.end(), 0}).batches);
    const Batch batch = batches && !batches->empty() ? batches->front() : Batch();
    trial.talk.expect(batch.marker() == marker && batch.producer_id == producer_id &&
                          batch.base_offset == log.end(),
                      "the transaction's marker is readable");
    if (!trial.goes_on()) return;
    if (marker == Marker::ABORT) log.hidden.merge(log.open[producer_id]);
    log.open.erase(producer_id);
    log.hidden.insert(log.end());
    log.batches[batch.end_offset] = {batch.base_offset};
    log.records.push_back(batch.records.front());
    log.leader_epochs.push_back(batch.leader_epoch);
}

void step_fetch_committed(Trial& trial) {
    const TopicPartition partition{TRANSACTION_TOPIC, trial.number(0, 1)};
    const ModelPartition& log = trial.model.partition(partition);
    check_committed(trial, {partition, trial.number(log.start, log.end()), READ_COMMITTED,
                            trial.one_of({1, 200, WHOLE_LOG_BYTES})});
    // These versions have an isolation level, and no leader epoch.
    trial.talk.check({0, trial.leader, trial.number(2, 3)},
                     ListOffsetsRequest{{{partition.first, {{partition.second, LATEST_TIME}}}},
                                        READ_COMMITTED,
                                        LIST_TIMEOUT_MS},
                     {{{partition.first,
                        {{.code = NO_ERROR,
                          .offset = log.stable(),
                          .timestamp_unix_ms = -1,
                          .index = partition.second}}}}});
    describe_open_producers(trial, partition);
}

void read_back_committed(Trial& trial) {
    for (const TopicPartition& partition : trial.all_partitions())
        check_committed(trial, {partition, trial.model.partition(partition).start});
}

void step_fetch_stable_offsets(Trial& trial) {
    auto offsets = trial.model.groups.at(ModelTransaction::GROUP).offsets;
    for (const auto& [id, transaction] : trial.model.transactions) {
        for (const auto& [partition, pending] : transaction.offsets)
            offsets[partition] = {.index = pending.index, .code = UNSTABLE_OFFSET_COMMIT};
    }
    OffsetFetchResponse::Group predicted{ModelTransaction::GROUP};
    for (const TopicPartition& partition : trial.all_partitions()) {
        offsets[partition].index = partition.second;
        add_partition(predicted.topics, partition.first, offsets[partition]);
    }
    trial.talk.check({0, trial.leader, trial.number(7, 9)},
                     OffsetFetchRequest{{{predicted.name, by_topic(trial.all_partitions())}}, true},
                     {{predicted}});
}

void read_back_transactions(Trial& trial) {
    DescribeTransactionsRequest request{{"unused"}};
    DescribeTransactionsResponse described{{{TRANSACTIONAL_ID_NOT_FOUND, "unused"}}};
    ListTransactionsRequest filter;
    if (trial.rng.one_in(2)) filter.states = {"Ongoing"};
    ListTransactionsResponse listed;
    for (const auto& [id, each] : trial.model.transactions) {
        request.ids.push_back(id);
        described.transactions.push_back(
            {.code = NO_ERROR,
             .id = id,
             .state = each.state,
             .timeout_ms = each.timeout_ms,
             .producer = each.producer,
             .topics = by_topic({each.partitions.begin(), each.partitions.end()})});
        if (filter.states.empty() || each.is_open())
            listed.transactions.push_back({id, each.producer.id, each.state});
    }
    trial.talk.check(trial.direct(api::DESCRIBE_TRANSACTIONS), request, described);
    trial.talk.check({0, trial.leader, trial.number(0, api::LIST_TRANSACTIONS.version_max)}, filter,
                     listed);
}

void compact_transaction_topic(Trial& trial) {
    configure_transaction_topic(
        trial, {{.name = "cleanup.policy", .value = trial.one_of({"compact", "compact,delete"})},
                {.name = "min.cleanable.dirty.ratio", .value = "0"},
                {.name = "segment.ms", .value = "1"}});
    for (const std::int32_t index : {0, 1})
        await_compaction(trial, {TRANSACTION_TOPIC, index});
    configure_transaction_topic(trial, {});
    for (int i = 0; i < 4; ++i) {
        step_fetch_committed(trial);
        step_find_epoch_ends(trial);
    }
}

}  // namespace mortar::sim::kafka_wire
