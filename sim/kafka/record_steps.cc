// Producing records, finding their offsets, and deleting them.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::int64_t HOUR_MS = 3'600'000;

Codec stored_codec(const ModelTopic& topic, Codec sent) {
    constexpr std::array NAMES = {"uncompressed", "gzip", "snappy", "lz4", "zstd"};
    const auto type = topic.settings.find("compression.type");
    if (type == topic.settings.end() || type->second == "producer") return sent;
    return static_cast<Codec>(std::find(NAMES.begin(), NAMES.end(), type->second) - NAMES.begin());
}

Codec draw_codec(Trial& trial, Route route, const std::string& name) {
    const auto codec =
        static_cast<Codec>(trial.number(0, route.version >= PRODUCE_VERSION_OF_ZSTD ? 4 : 3));
    // The model cannot know how large a batch becomes in another codec.
    const auto topic = trial.model.topics.find(name);
    const bool is_limited =
        topic != trial.model.topics.end() && topic->second.settings.contains("max.message.bytes");
    return is_limited ? stored_codec(topic->second, codec) : codec;
}

// Timestamps repeat, and go back.
Batch draw_batch(Trial& trial, Route route, const TopicPartition& partition) {
    Batch batch;
    // After a refusal, an idempotent producer would have to stay on its connection.
    if (!trial.producer_ids.empty() &&
        trial.model.partition_error(0, Need::SEE, partition) == NO_ERROR &&
        !trial.model.topics[partition.first].settings.contains("max.message.bytes") &&
        !trial.model.topics[partition.first].has_policy("compact") && trial.rng.one_in(2)) {
        const std::int64_t id = trial.any_of(trial.producer_ids);
        const auto& known = trial.model.partition(partition).last_sequences;
        batch = {id, 0, known.contains(id) ? known.at(id) + 1 : 0};
    }
    do {
        Record record{trial.one_of<NullableString>({std::nullopt, "", "key"}), trial.unique_text(),
                      (leader_time(trial) / 1000 + trial.number(-2, 2)) * 1000};
        if (trial.rng.one_in(6))
            record.value = trial.one_of<NullableString>(
                {std::nullopt, std::string(trial.one_of<std::size_t>({0, 130, 131, 5'000}), 'v')});
        if (trial.rng.one_in(4))
            record.headers = {{"h", trial.one_of<NullableString>({std::nullopt, "1"})}, {"h", "2"}};
        if (trial.rng.one_in(12)) record.timestamp_unix_ms += trial.one_of({-HOUR_MS, HOUR_MS});
        batch.records.push_back(std::move(record));
    } while (trial.rng.one_in(2));
    batch.codec = draw_codec(trial, route, partition.first);
    if (trial.rng.one_in(5)) batch.flaw = trial.one_of({Flaw::NO_LATEST_TIME, Flaw::NO_OFFSETS});
    return batch;
}

bool has_append_time(const ModelTopic& topic) {
    const auto type = topic.settings.find("message.timestamp.type");
    return type != topic.settings.end() && type->second == "LogAppendTime";
}

// faults: the records that the response names.
Code batch_error(const ModelTopic& topic, Route route, const Batch& batch, std::int64_t now_unix_ms,
                 std::vector<ProduceResponse::RecordError>& faults) {
    const auto exceeds = [&topic](std::int64_t value, const std::string& key) {
        return topic.settings.contains(key) && value > std::stoll(topic.settings.at(key));
    };
    if (batch.codec == Codec::ZSTD && route.version < PRODUCE_VERSION_OF_ZSTD)
        return UNSUPPORTED_COMPRESSION_TYPE;
    if (exceeds(std::ssize(encode_batch(batch)), "max.message.bytes")) return MESSAGE_TOO_LARGE;
    Code error = NO_ERROR;
    for (std::size_t index = 0; index < batch.records.size(); ++index) {
        const Record& record = batch.records[index];
        const std::int64_t ahead_ms = record.timestamp_unix_ms - now_unix_ms;
        if (!record.key && topic.has_policy("compact")) {
            if (error == NO_ERROR) error = INVALID_RECORD;
        } else if (!has_append_time(topic) &&
                   (exceeds(ahead_ms, "message.timestamp.after.max.ms") ||
                    exceeds(-ahead_ms, "message.timestamp.before.max.ms"))) {
            error = INVALID_TIMESTAMP;
        } else {
            continue;
        }
        if (route.version >= RECORD_ERRORS_SINCE)
            faults.push_back({static_cast<std::int32_t>(index)});
    }
    return error;
}

std::int64_t append_time_in(const ProduceResponse& response, const TopicPartition& partition) {
    for (const auto& [name, results, topic_id] : response.topics) {
        for (const ProduceResponse::Partition& stored : results) {
            if (partition == TopicPartition(name, stored.index)) return stored.appended_unix_ms;
        }
    }
    return -1;
}

Position predict_position(const ModelPartition& log, const PartitionAt& asked,
                          std::int32_t leader_epoch) {
    const auto epoch_at = [&](std::int64_t offset) {
        return offset == log.end() ? leader_epoch
                                   : log.leader_epochs[static_cast<std::size_t>(offset)];
    };
    if (asked.position == LATEST_TIME) return {NO_ERROR, log.end(), -1, leader_epoch, asked.index};
    if (asked.position == EARLIEST_TIME || asked.position == EARLIEST_LOCAL_TIME)
        return {NO_ERROR, log.start, -1, epoch_at(log.start), asked.index};
    const auto kept = std::span(log.records).subspan(static_cast<std::size_t>(log.start));
    const auto found = asked.position == MAX_TIMESTAMP_TIME
                           ? std::ranges::max_element(kept, {}, &Record::timestamp_unix_ms)
                           : std::ranges::find_if(kept, [&](const Record& each) {
                                 return each.timestamp_unix_ms >= asked.position;
                             });
    if (found == kept.end()) return {.index = asked.index};
    return {NO_ERROR, found->offset, found->timestamp_unix_ms, epoch_at(found->offset),
            asked.index};
}

void list_offsets(Trial& trial, Route route, const ListOffsetsRequest& request) {
    ListOffsetsResponse predicted;
    for (const auto& [name, partitions, topic_id] : request.topics) {
        for (const PartitionAt& asked : partitions) {
            const Code error = leader_error(trial, api::LIST_OFFSETS, route, Need::SEE,
                                            {name, asked.index}, asked.leader_epoch);
            add_partition(predicted.topics, name,
                          error != NO_ERROR
                              ? Position{.code = error, .index = asked.index}
                              : predict_position(trial.model.partition({name, asked.index}), asked,
                                                 trial.model.leader_epoch));
        }
    }
    trial.talk.check(route, request, predicted);
}

Position predict_epoch_end(const ModelTopic& topic,
                           const OffsetForLeaderEpochRequest::Partition& asked,
                           std::int32_t leader_epoch) {
    if (asked.wanted_epoch < 0 || asked.wanted_epoch > leader_epoch) return {.index = asked.index};
    const ModelPartition& log = topic.partitions.at(static_cast<std::size_t>(asked.index));
    // Epoch 0 stands for the topic's first one.
    const std::int32_t meant = asked.wanted_epoch == 0 ? topic.created_epoch : asked.wanted_epoch;
    const auto kept = log.leader_epochs.begin() + log.start;
    const auto later = std::upper_bound(kept, log.leader_epochs.end(), meant);
    const bool is_as_asked = later == kept || asked.wanted_epoch == 0 || meant == leader_epoch;
    return {.code = NO_ERROR,
            .offset = later - log.leader_epochs.begin(),
            .leader_epoch = is_as_asked ? asked.wanted_epoch : *std::prev(later),
            .index = asked.index};
}

}  // namespace

std::int64_t leader_time(const Trial& trial) {
    return static_cast<std::int64_t>(
        trial.cluster.brokers()[trial.leader]->node().clock().wall_unix_ms());
}

std::int32_t draw_leader_epoch(Trial& trial) {
    return trial.rng.one_in(2) ? -1 : trial.model.leader_epoch + trial.one_of({0, 0, 0, 0, -1, 1});
}

Code leader_error(const Trial& trial, const Api& api, Route route, Need need,
                  const TopicPartition& partition, std::int32_t leader_epoch) {
    if (route.broker != trial.leader) return NOT_LEADER_OR_FOLLOWER;
    const Code error = trial.model.partition_error(route.token, need, partition,
                                                   route.version >= api.topic_ids_since);
    if (error != NO_ERROR || leader_epoch < 0 || leader_epoch == trial.model.leader_epoch)
        return error;
    return leader_epoch < trial.model.leader_epoch ? FENCED_LEADER_EPOCH : UNKNOWN_LEADER_EPOCH;
}

void step_produce(Trial& trial) {
    const Route route = trial.draw_route(api::PRODUCE);
    produce_to(trial, route, trial.draw_partitions());
}

void produce_to(Trial& trial, Route route, const std::vector<TopicPartition>& partitions) {
    ProduceRequest request{{}, trial.one_of<std::int16_t>({-1, 1}), 5'000};
    std::map<TopicPartition, Batch> batches;
    for (const auto& [name, index] : partitions)
        add_partition(request.topics, name,
                      {index, encode_batch(batches[{name, index}] =
                                               draw_batch(trial, route, {name, index}))});
    const std::int64_t sent_unix_ms = leader_time(trial);
    const auto seen = trial.talk.call(route, request);
    ProduceResponse predicted;
    for (auto& [partition, batch] : batches) {
        add_partition(predicted.topics, partition.first,
                      {partition.second,
                       {},
                       {leader_error(trial, api::PRODUCE, route, Need::PUBLISH, partition)}});
        ProduceResponse::Partition& stored = predicted.topics.back().partitions.back();
        if (stored.status.code != NO_ERROR) continue;
        const ModelTopic& topic = trial.model.topics[partition.first];
        stored.status.code = batch_error(topic, route, batch, sent_unix_ms, stored.record_errors);
        if (stored.status.code != NO_ERROR) continue;
        if (has_append_time(topic))
            stored.appended_unix_ms =
                std::clamp(append_time_in(seen, partition), sent_unix_ms, leader_time(trial));
        ModelPartition& log = trial.model.partition(partition);
        stored.offset = log.end();
        ModelBatch& kept = log.batches[log.end() + std::ssize(batch.records)] = {
            log.end(), stored_codec(topic, batch.codec)};
        if (batch.flaw == Flaw::NO_LATEST_TIME) batch.flaw = Flaw::NONE;
        if (kept.codec == batch.codec && batch.flaw == Flaw::NONE && !has_append_time(topic))
            kept.sent = encode_batch(batch);
        if (batch.producer_id >= 0)
            log.last_sequences[batch.producer_id] =
                batch.base_sequence + static_cast<std::int32_t>(batch.count()) - 1;
        for (Record& record : batch.records) {
            record.offset = log.end();
            record.has_append_time = has_append_time(topic);
            if (record.has_append_time) record.timestamp_unix_ms = stored.appended_unix_ms;
            log.records.push_back(std::move(record));
            log.leader_epochs.push_back(trial.model.leader_epoch);
        }
    }
    trial.talk.compare(predicted, seen);
    // Unlike a Fetch, this waits until the leader's own disk has the records.
    read_back_position(trial, partitions, LATEST_TIME);
}

void step_list_offsets(Trial& trial) {
    const Route route = trial.draw_route(api::LIST_OFFSETS);
    ListOffsetsRequest request{.timeout_ms = LIST_TIMEOUT_MS};
    for (const TopicPartition& partition : trial.draw_partitions()) {
        std::int64_t time = trial.one_of<std::int64_t>(
            {LATEST_TIME, EARLIEST_TIME, route.version >= 7 ? MAX_TIMESTAMP_TIME : 0,
             route.version >= 8 ? EARLIEST_LOCAL_TIME : 0});
        if (trial.model.partition_error(0, Need::SEE, partition) == NO_ERROR &&
            trial.model.partition(partition).end() > 0 && trial.rng.one_in(2)) {
            time = trial.any_of(trial.model.partition(partition).records).timestamp_unix_ms;
            time += trial.number(0, 1);
        }
        add_partition(request.topics, partition.first,
                      {partition.second, time, draw_leader_epoch(trial)});
    }
    list_offsets(trial, route, as_sent(request, route));
}

void read_back_position(Trial& trial, const std::vector<TopicPartition>& partitions,
                        std::int64_t time) {
    ListOffsetsRequest request{.timeout_ms = LIST_TIMEOUT_MS};
    for (const auto& [name, index] : partitions)
        add_partition(request.topics, name, {index, time});
    list_offsets(trial, trial.direct(api::LIST_OFFSETS), request);
}

void read_back_positions(Trial& trial) {
    for (const std::int64_t time : {LATEST_TIME, EARLIEST_TIME, MAX_TIMESTAMP_TIME})
        read_back_position(trial, trial.all_partitions(), time);
}

void step_find_epoch_ends(Trial& trial) {
    using Request = OffsetForLeaderEpochRequest;
    const Route route = trial.draw_route(api::OFFSET_FOR_LEADER_EPOCH);
    Request request;
    OffsetForLeaderEpochResponse predicted;
    for (const TopicPartition& partition : trial.draw_partitions()) {
        const OffsetForLeaderEpochRequest::Partition asked{
            partition.second, draw_leader_epoch(trial),
            trial.number(-1, trial.model.leader_epoch + 1)};
        const Code error = leader_error(trial, api::OFFSET_FOR_LEADER_EPOCH, route, Need::SEE,
                                        partition, asked.leader_epoch);
        add_partition(request.topics, partition.first, asked);
        add_partition(predicted.topics, partition.first,
                      error != NO_ERROR ? Position{.code = error, .index = asked.index}
                                        : predict_epoch_end(trial.model.topics.at(partition.first),
                                                            asked, trial.model.leader_epoch));
    }
    trial.talk.check(route, request, predicted);
}

void step_delete_records(Trial& trial) {
    const Route route = trial.draw_route(api::DELETE_RECORDS);
    DeleteRecordsRequest request;
    DeleteRecordsResponse predicted;
    bool has_moved = false;
    for (const TopicPartition& partition : trial.draw_partitions()) {
        Position start{
            .code = leader_error(trial, api::DELETE_RECORDS, route, Need::DELETE, partition),
            .index = partition.second};
        std::int64_t offset = -1;  // the end
        if (start.code == NO_ERROR && !trial.model.topics[partition.first].has_policy("delete"))
            start.code = POLICY_VIOLATION;
        if (start.code == NO_ERROR) {
            ModelPartition& log = trial.model.partition(partition);
            offset = trial.number(-2, log.end() + 1);
            if (offset < -1 || offset > log.end()) {
                start.code = OFFSET_OUT_OF_RANGE;
            } else {
                start.offset = offset == -1 ? log.end() : std::max(log.start, offset);
                has_moved = std::exchange(log.start, start.offset) != start.offset || has_moved;
            }
        }
        add_partition(request.topics, partition.first, {partition.second, offset});
        add_partition(predicted.topics, partition.first, start);
    }
    trial.talk.check(route, request, predicted);
    if (has_moved) trial.expect_synced();
}

}  // namespace mortar::sim::kafka_wire
