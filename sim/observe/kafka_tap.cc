#include "sim/observe/kafka_tap.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "sim/base/kafka_isolation.h"

namespace mortar::sim {
namespace {

std::set<KafkaDeletion> deleted_offsets(const kafka_wire::OffsetDeleteRequest& request) {
    std::set<KafkaDeletion> deletions;
    for (const auto& topic : request.topics) {
        for (const std::int32_t partition : topic.partitions)
            deletions.insert({request.group, topic.name, partition});
    }
    return deletions;
}

// Kafka's "no limit" is -1, and a policy's is 0.
std::uint64_t retention_limit_of(const kafka_wire::NullableString& value) {
    const std::int64_t number = value ? std::strtoll(value->c_str(), nullptr, 10) : -1;
    return number < 0 ? 0 : std::max<std::uint64_t>(static_cast<std::uint64_t>(number), 1);
}

// Nothing if it is unknown.
std::optional<KafkaDeletion::Outcome> outcome_of_deletion(kafka_wire::Code error) {
    constexpr kafka_wire::Code REFUSALS[] = {
        kafka_wire::TOPIC_AUTHORIZATION_FAILED,
        kafka_wire::GROUP_AUTHORIZATION_FAILED,
        kafka_wire::NON_EMPTY_GROUP,
        kafka_wire::GROUP_ID_NOT_FOUND,
        kafka_wire::GROUP_SUBSCRIBED_TO_TOPIC,
    };
    if (error == kafka_wire::NO_ERROR) return KafkaDeletion::Outcome::DONE;
    if (std::ranges::count(REFUSALS, error) > 0) return KafkaDeletion::Outcome::REFUSED;
    return std::nullopt;
}

// Appends the bytes, and calls `each` for every whole frame at the front, which it then removes.
void cut_kafka_frames(ByteVector& stream, ByteSpan bytes,
                      const std::function<void(ByteSpan)>& each) {
    ByteWriter(stream).bytes(bytes);
    ByteReader reader(stream);
    std::size_t taken = 0;
    while (true) {
        const ByteSpan frame = reader.bytes(reader.u32());
        if (reader.failed()) break;
        taken = reader.offset();
        each(frame);
    }
    stream.erase(stream.begin(), stream.begin() + static_cast<std::ptrdiff_t>(taken));
}

// Null unless exactly one entry is of that partition.
template <class Partition>
const Partition* only_entry(const kafka_wire::Topics<Partition>& topics, const std::string& name,
                            std::int32_t index) {
    const Partition* found = nullptr;
    for (const auto& topic : topics) {
        for (const Partition& partition : topic.partitions) {
            if (topic.name != name || partition.index != index) continue;
            if (found != nullptr) return nullptr;
            found = &partition;
        }
    }
    return found;
}

std::size_t native_payload_bytes(const kafka_wire::Record& record) {
    constexpr std::size_t HEADER_LENGTHS_BYTES = 3;
    const auto size_of = [](const kafka_wire::NullableString& text) {
        return text ? text->size() : 0;
    };
    std::size_t bytes = size_of(record.key) + size_of(record.value);
    for (const auto& [name, value] : record.headers)
        bytes += HEADER_LENGTHS_BYTES + name.size() + size_of(value);
    return bytes;
}

KafkaOffset offset_of(const kafka_wire::OffsetCommitRequest& request, const std::string& topic,
                      const kafka_wire::OffsetCommitRequest::Partition& partition) {
    return {request.claim.group, topic, partition.index, partition.offset,
            partition.metadata.value_or("")};
}

// Moves them out of their batches. False for an empty batch, at which some clients stall.
bool take_records(KafkaFetched& fetched,
                  const std::vector<kafka_wire::FetchResponse::AbortedTransaction>& aborted) {
    kafka_wire::BatchFilter filter(aborted);
    for (kafka_wire::Batch& batch : fetched.batches) {
        if (batch.records.empty() || batch.records.back().offset >= batch.end_offset) return false;
        const bool is_shown = filter.shows(batch);
        for (kafka_wire::Record& record : std::exchange(batch.records, {})) {
            if (batch.is_control) continue;
            if (!is_shown) fetched.dropped.insert(record.offset);
            fetched.records.push_back(std::move(record));
        }
    }
    return true;
}

}  // namespace

std::string native_name_of(const std::string& kafka_name) {
    const std::string padded = "." + kafka_name + ".";
    std::string name = kafka_name;
    for (std::size_t i = 0; i < name.size(); ++i) {
        if (name[i] == '.' &&
            (padded[i] == '.' || padded[i + 2] == '.' || name.substr(i) == ".dlq"))
            name[i] = '~';
    }
    return name;
}

void KafkaTap::on_client_bytes(ConnId conn, ByteSpan bytes) {
    Connection& connection = connections_[conn];
    cut_kafka_frames(connection.from_client, bytes,
                     [&](ByteSpan frame) { on_request(conn, connection, frame); });
}

void KafkaTap::on_broker_bytes(ConnId conn, ByteSpan bytes, BrokerTerm term) {
    responder_ = term;
    Connection& connection = connections_[conn];
    cut_kafka_frames(connection.from_broker, bytes,
                     [&](ByteSpan frame) { on_response(conn, connection, frame); });
}

void KafkaTap::on_request(ConnId conn, Connection& connection, ByteSpan frame) {
    connection.request_bytes += sizeof(std::uint32_t) + frame.size();
    if (std::exchange(connection.awaits_bare_token, false)) return;
    ByteReader reader(frame);
    const auto api_key = static_cast<std::int16_t>(reader.u16());
    const int version = static_cast<std::int16_t>(reader.u16());
    Pending& pending =
        connection.pending.emplace_back(Pending{reader.u32(), ++tick_, api_key, conn, version});
    if (const std::uint16_t client_id_bytes = reader.u16(); client_id_bytes != UINT16_MAX)
        (void)reader.bytes(client_id_bytes);
    const ByteSpan body = reader.rest();
    connection.awaits_bare_token = api_key == kafka_wire::api::SASL_HANDSHAKE.key && version == 0;
    // Until its acks are known.
    pending.may_stay_unanswered = api_key == kafka_wire::api::PRODUCE.key;
    watch<kafka_wire::ProduceRequest>(pending, version, body);
    watch<kafka_wire::FetchRequest>(pending, version, body);
    watch<kafka_wire::ListOffsetsRequest>(pending, version, body);
    watch<kafka_wire::JoinGroupRequest>(pending, version, body);
    watch<kafka_wire::SyncGroupRequest>(pending, version, body);
    watch<kafka_wire::HeartbeatRequest>(pending, version, body);
    watch<kafka_wire::LeaveGroupRequest>(pending, version, body);
    watch<kafka_wire::ConsumerGroupHeartbeatRequest>(pending, version, body);
    watch<kafka_wire::OffsetCommitRequest>(pending, version, body);
    watch<kafka_wire::OffsetFetchRequest>(pending, version, body);
    watch<kafka_wire::OffsetDeleteRequest>(pending, version, body);
    watch<kafka_wire::DeleteGroupsRequest>(pending, version, body);
    watch<kafka_wire::MetadataRequest>(pending, version, body);
    watch<kafka_wire::CreateTopicsRequest>(pending, version, body);
    watch<kafka_wire::AlterConfigsRequest>(pending, version, body);
    watch<kafka_wire::IncrementalAlterConfigsRequest>(pending, version, body);
    watch<kafka_wire::DeleteRecordsRequest>(pending, version, body);
    watch<kafka_wire::DeleteTopicsRequest>(pending, version, body);
    watch<kafka_wire::InitProducerIdRequest>(pending, version, body);
    watch<kafka_wire::AddPartitionsToTxnRequest>(pending, version, body);
    watch<kafka_wire::AddOffsetsToTxnRequest>(pending, version, body);
    watch<kafka_wire::TxnOffsetCommitRequest>(pending, version, body);
    watch<kafka_wire::EndTxnRequest>(pending, version, body);
    look_at_deleted_topics();
}

void KafkaTap::on_response(ConnId conn, Connection& connection, ByteSpan frame) {
    if (frame.empty()) return;  // the response to a bare SASL token
    const auto report = [&](const std::string& what) {
        tell([&](Checker& checker) { checker.on_malformed(conn, what); });
    };
    ByteReader reader(frame);
    const std::uint32_t correlation_id = reader.u32();
    std::deque<Pending>& pending = connection.pending;
    while (!pending.empty() && pending.front().may_stay_unanswered &&
           pending.front().correlation_id != correlation_id)
        pending.pop_front();
    if (pending.empty() || pending.front().correlation_id != correlation_id)
        return report(fmt::format("Kafka response {} is out of turn", correlation_id));
    const Pending request = std::move(pending.front());
    pending.pop_front();
    asked_at_ = request.tick;
    if (request.on_response && !request.on_response({request.tick, ++tick_}, reader.rest()))
        return report(fmt::format("an invalid Kafka response to API key {}", request.api_key));
    tell([&](Checker& checker) { checker.on_broker_frame(conn); });
}

template <class Request>
void KafkaTap::watch(Pending& pending, int version, ByteSpan body) {
    constexpr kafka_wire::Api API = kafka_wire::API_OF<Request>;
    if (pending.api_key != API.key || version < API.version_min || version > API.version_max)
        return;
    const kafka_wire::Encoding encoding = API.encoding(version, topic_ids_);
    const std::optional<Request> request = kafka_wire::decode<Request>(body, encoding);
    if (!request) return;
    AnyKafkaCall* const call = calls_.on_sent(
        pending.conn, connections_[pending.conn].request_bytes, summarize(*request, version));
    pending.on_response = [this, encoding, call, sent = on_sent(pending, *request)](
                              KafkaTicks ticks, ByteSpan bytes) {
        const auto response = kafka_wire::decode<kafka_wire::ResponseTo<Request>>(bytes, encoding);
        if (response && call != nullptr) calls_.on_answered(*call, responder_, *response);
        return response && on_answered(ticks, sent, *response);
    };
}

void KafkaTap::allow_limits(const std::string& topic,
                            const std::vector<kafka_wire::ConfigChange>& settings) {
    wire::Manage limits{wire::ManageAction::ALTER, UINT8_MAX};
    for (const auto& setting : settings) {
        if (setting.name == "retention.ms")
            limits.policy.max_age_ms = retention_limit_of(setting.value);
        if (setting.name == "retention.bytes")
            limits.policy.max_bytes = retention_limit_of(setting.value);
    }
    if (limits.policy.max_age_ms > 0 || limits.policy.max_bytes > 0) allow_trims(topic, limits);
}

kafka_wire::CreateTopicsRequest KafkaTap::on_sent(Pending&,
                                                  const kafka_wire::CreateTopicsRequest& request) {
    for (const auto& topic : request.topics) {
        if (!request.validate_only) allow_limits(topic.name, topic.configs);
    }
    return request;
}

kafka_wire::AlterConfigsRequest KafkaTap::on_sent(Pending&,
                                                  const kafka_wire::AlterConfigsRequest& request) {
    for (const auto& resource : request.resources) {
        if (!request.validate_only) allow_limits(resource.name, resource.changes);
    }
    return request;
}

kafka_wire::IncrementalAlterConfigsRequest KafkaTap::on_sent(
    Pending&, const kafka_wire::IncrementalAlterConfigsRequest& request) {
    for (const auto& resource : request.resources) {
        if (!request.validate_only) allow_limits(resource.name, resource.changes);
    }
    return request;
}

kafka_wire::DeleteRecordsRequest KafkaTap::on_sent(
    Pending&, const kafka_wire::DeleteRecordsRequest& request) {
    for (const auto& topic : request.topics) {
        for (std::size_t i = 0; i < topic.partitions.size(); ++i)
            allow_trims(topic.name, {wire::ManageAction::PURGE, 0, {.drops_unsettled = true}});
    }
    return request;
}

kafka_wire::DeleteTopicsRequest KafkaTap::on_sent(Pending&,
                                                  const kafka_wire::DeleteTopicsRequest& request) {
    for (const std::string& name : request.names)
        allow_deletion(name);
    for (const auto& [name, id] : request.topics)
        allow_deletion(name.value_or("").empty() ? topic_ids_.name_of(id) : *name);
    return request;
}

kafka_wire::DeleteGroupsRequest KafkaTap::on_sent(Pending& pending,
                                                  const kafka_wire::DeleteGroupsRequest& request) {
    std::set<KafkaDeletion> deletions;
    for (const std::string& group : request.groups)
        deletions.insert({group});
    on_deletions_sent(pending, deletions);
    return request;
}

kafka_wire::OffsetDeleteRequest KafkaTap::on_sent(Pending& pending,
                                                  const kafka_wire::OffsetDeleteRequest& request) {
    on_deletions_sent(pending, deleted_offsets(request));
    return request;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::DeleteGroupsRequest&,
                           const kafka_wire::DeleteGroupsResponse& response) {
    std::multimap<KafkaDeletion, kafka_wire::Code> results;
    for (const auto& [group, status] : response.groups)
        results.emplace(KafkaDeletion{group}, status.code);
    on_deletions_answered(ticks, results);
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::OffsetDeleteRequest& request,
                           const kafka_wire::OffsetDeleteResponse& response) {
    std::multimap<KafkaDeletion, kafka_wire::Code> results;
    if (response.code != kafka_wire::NO_ERROR) {
        for (const KafkaDeletion& deletion : deleted_offsets(request))
            results.emplace(deletion, response.code);
    }
    for (const auto& topic : response.topics) {
        for (const auto& [index, error] : topic.partitions)
            results.emplace(KafkaDeletion{request.group, topic.name, index}, error);
    }
    on_deletions_answered(ticks, results);
    return true;
}

bool KafkaTap::on_answered(KafkaTicks, const kafka_wire::MetadataRequest&,
                           const kafka_wire::MetadataResponse& response) {
    for (const auto& topic : response.topics) {
        if (topic.code == kafka_wire::NO_ERROR) topic_ids_.learn(topic.name.value_or(""), topic.id);
    }
    return true;
}

bool KafkaTap::on_answered(KafkaTicks, const kafka_wire::CreateTopicsRequest&,
                           const kafka_wire::CreateTopicsResponse& response) {
    for (const auto& topic : response.topics) {
        if (topic.status.code == kafka_wire::NO_ERROR) topic_ids_.learn(topic.name, topic.id);
    }
    return true;
}

// The checkers take it for a native request that gets no response.
void KafkaTap::allow_trims(const std::string& topic, const wire::Manage& request) {
    const AdminRequest admin{
        0, DeclareRequest{native_name_of(topic), 0, wire::DECLARE_FLAG_MANAGE, request}};
    tell([&](Checker& checker) { checker.on_admin(admin); });
}

void KafkaTap::on_deletions_sent(const Pending& pending, const std::set<KafkaDeletion>& deletions) {
    for (const KafkaDeletion& deletion : deletions)
        tell_kafka(
            [&](KafkaChecker& checker) { checker.on_deletion_sent(pending.tick, deletion); });
}

void KafkaTap::on_deletions_answered(
    KafkaTicks ticks, const std::multimap<KafkaDeletion, kafka_wire::Code>& results) {
    for (const auto& result : results) {
        const auto outcome = outcome_of_deletion(result.second);
        if (!outcome || results.count(result.first) != 1) continue;
        tell_kafka([&](KafkaChecker& checker) {
            checker.on_deletion_answered(ticks, result.first, *outcome);
        });
    }
}

void KafkaTap::look_at_deleted_topics() {
    for (auto& [name, known] : deleted_topics_) {
        const std::optional<TopicId> topic_id = find_topic_(name);
        if (topic_id != known.topic_id) known = {topic_id, tick_};
    }
}

void KafkaTap::allow_deletion(const std::string& topic) {
    deleted_topics_.try_emplace(topic);
    tell_kafka([&](KafkaChecker& checker) { checker.on_deletion_sent(tick_, {.topic = topic}); });
    if (const std::optional<TopicId> topic_id = find_topic_(topic))
        tell([&](Checker& checker) { checker.on_topic_delete_sent(*topic_id); });
}

std::vector<KafkaTap::SentBatch> KafkaTap::on_sent(Pending& pending,
                                                   const kafka_wire::ProduceRequest& request) {
    pending.may_stay_unanswered = request.acks == 0;
    if (request.transactional_id) has_transactions_ = true;
    std::vector<SentBatch> sent;
    for (const auto& topic : request.topics) {
        for (const kafka_wire::ProduceRequest::Partition& partition : topic.partitions) {
            auto batches = kafka_wire::decode_batches(partition.records);
            if (!batches) continue;
            for (const kafka_wire::Batch& batch : *batches)
                tell_kafka([&](KafkaChecker& checker) { checker.on_batch_sent(batch); });
            if (!batches->empty())
                sent.push_back({topic.name, partition.index, std::move(batches->front()),
                                pending.conn, now_(), milliseconds(request.timeout_ms)});
        }
    }
    return sent;
}

// A request in a session leaves out the partitions whose offsets have not changed.
KafkaTap::SentFetch KafkaTap::on_sent(Pending& pending, const kafka_wire::FetchRequest& request) {
    FetchOffsets& offsets = connections_[pending.conn].session_offsets;
    if (request.session_epoch <= 0) offsets.clear();
    for (const auto& topic : request.topics) {
        for (const kafka_wire::FetchRequest::Partition& partition : topic.partitions) {
            offsets[{topic.name, partition.index}] = partition;
            if (only_entry(request.topics, topic.name, partition.index) == nullptr)
                offsets.erase({topic.name, partition.index});
        }
    }
    for (const KafkaPartition& forgotten : to_partition_set(request.forgotten))
        offsets.erase(forgotten);
    return {offsets,
            pending.version,
            request.bytes_max,
            request.isolation_level == kafka_wire::READ_COMMITTED,
            now_(),
            pending.conn,
            request.rack};
}

kafka_wire::SyncGroupRequest KafkaTap::on_sent(Pending&,
                                               const kafka_wire::SyncGroupRequest& request) {
    tell_kafka([&](KafkaChecker& checker) { checker.on_sync_sent(request); });
    return request;
}

kafka_wire::OffsetCommitRequest KafkaTap::on_sent(Pending& pending,
                                                  const kafka_wire::OffsetCommitRequest& request) {
    for (const auto& topic : request.topics) {
        for (const kafka_wire::OffsetCommitRequest::Partition& partition : topic.partitions) {
            const KafkaOffset offset = offset_of(request, topic.name, partition);
            tell_kafka(
                [&](KafkaChecker& checker) { checker.on_commit_sent(pending.tick, offset); });
        }
    }
    return request;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const std::vector<SentBatch>& sent,
                           const kafka_wire::ProduceResponse& response) {
    for (const SentBatch& each : sent) {
        const auto* stored = only_entry(response.topics, each.topic, each.partition);
        if (stored == nullptr) continue;
        if (stored->status.code != kafka_wire::NO_ERROR) {
            if (const auto log = log_of(each.topic, each.partition)) {
                const KafkaBatchError error{each.conn,    *log,   stored->status.code,
                                            each.sent_at, now_(), each.timeout};
                tell_kafka(
                    [&](KafkaChecker& checker) { checker.on_batch_error(each.batch, error); });
            }
            continue;
        }
        if (stored->offset < 0) return false;
        acked_records_ += each.batch.count();
        if (const auto log = log_of(each.topic, each.partition))
            on_batch_ok(ticks, *log, each.batch, stored->offset);
    }
    return true;
}

void KafkaTap::on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                           std::int64_t base_offset) {
    tell_kafka([&](KafkaChecker& checker) { checker.on_batch_ok(ticks, log, batch, base_offset); });
    transactions_.on_batch_ok(ticks, log, batch, base_offset);
    for (std::size_t i = 0; i < batch.records.size(); ++i) {
        const PubRequest record{.asked = log,
                                .producer_id = batch.stored_id(),
                                .producer_seq = batch.stored_seq(i),
                                .digest = batch.records[i].digest(),
                                .payload_bytes = native_payload_bytes(batch.records[i])};
        const wire::PubResult result{
            .sequence = Sequence(static_cast<std::uint64_t>(base_offset) + i + 1),
            .leader_epoch = {},
            .commit_seq = {}};
        tell([&](Checker& checker) { checker.on_kafka_record_ok(record, result); });
    }
}

bool KafkaTap::on_answered(KafkaTicks ticks, const SentFetch& sent,
                           const kafka_wire::FetchResponse& response) {
    const bool names_any_epoch = std::ranges::any_of(
        sent.offsets, [](const auto& each) { return each.second.leader_epoch >= 0; });
    for (const auto& topic : response.topics) {
        for (const kafka_wire::FetchResponse::Partition& result : topic.partitions) {
            const auto asked = sent.offsets.find({topic.name, result.index});
            const std::optional<PartitionKey> log = log_of(topic.name, result.index);
            if (asked == sent.offsets.end() || !log) continue;
            const KafkaFetchAnswer answer{.conn = sent.conn,
                                          .responder = responder_,
                                          .log = *log,
                                          .asked_offset = asked->second.offset,
                                          .result = result,
                                          .sent_at = sent.sent_at,
                                          .answered_at = now_(),
                                          .version = sent.version,
                                          .client_rack = sent.rack,
                                          .leader_epoch = asked->second.leader_epoch,
                                          .last_fetched_epoch = asked->second.last_fetched_epoch,
                                          .names_any_epoch = names_any_epoch};
            tell_kafka([&](KafkaChecker& checker) { checker.on_fetch_answered(ticks, answer); });
            if (result.code == kafka_wire::OFFSET_OUT_OF_RANGE) {
                tell_kafka([&](KafkaChecker& checker) {
                    checker.on_out_of_range(ticks, *log, asked->second.offset);
                });
            }
            if (result.code != kafka_wire::NO_ERROR) continue;
            if (result.preferred_replica >= 0 && result.batches.empty()) continue;
            auto batches = kafka_wire::decode_batches(result.batches);
            if (!batches || result.end < 0) return false;
            KafkaFetched fetched{*log,
                                 asked->second.offset,
                                 result.end,
                                 result.stable_end,
                                 sent.version,
                                 std::min(sent.bytes_max, asked->second.bytes_max),
                                 {},
                                 std::move(*batches),
                                 result.log_start,
                                 sent.reads_committed,
                                 sent.sent_at};
            if (!take_records(fetched, result.aborted)) return false;
            const Sequence last(static_cast<std::uint64_t>(result.end));
            tell([&](Checker& checker) { checker.on_high_watermark(*log, last); });
            tell_kafka([&](KafkaChecker& checker) { checker.on_fetched(ticks, fetched); });
        }
    }
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::ListOffsetsRequest& request,
                           const kafka_wire::ListOffsetsResponse& response) {
    for (const auto& topic : response.topics) {
        for (const kafka_wire::Position& listed : topic.partitions) {
            const auto* asked = only_entry(request.topics, topic.name, listed.index);
            const std::optional<PartitionKey> log = log_of(topic.name, listed.index);
            if (asked == nullptr || !log || listed.code != kafka_wire::NO_ERROR) continue;
            if (asked->position == kafka_wire::LATEST_TIME) {
                if (listed.offset < 0) return false;
                const Sequence last(static_cast<std::uint64_t>(listed.offset));
                const auto told = request.isolation_level == kafka_wire::READ_COMMITTED
                                      ? &Checker::on_stable_offset
                                      : &Checker::on_high_watermark;
                tell([&](Checker& checker) { (checker.*told)(*log, last); });
            }
            const bool stops_at_stable =
                has_transactions_ && request.isolation_level == kafka_wire::READ_COMMITTED;
            tell_kafka([&](KafkaChecker& checker) {
                if (stops_at_stable && asked->position == kafka_wire::LATEST_TIME) {
                    checker.on_stable_offset_listed(ticks, *log, listed.offset);
                } else if (!stops_at_stable || listed.offset >= 0) {
                    checker.on_offset_listed(ticks, *log, asked->position, listed.offset);
                }
            });
        }
    }
    return true;
}

bool KafkaTap::on_answered(KafkaTicks, const kafka_wire::JoinGroupRequest& request,
                           const kafka_wire::JoinGroupResponse& response) {
    if (response.code != kafka_wire::NO_ERROR) return true;
    tell_kafka(
        [&](KafkaChecker& checker) { checker.on_joined(request.group, response.generation); });
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::SyncGroupRequest& request,
                           const kafka_wire::SyncGroupResponse& response) {
    if (response.code != kafka_wire::NO_ERROR) return true;
    tell_kafka([&](KafkaChecker& checker) {
        checker.on_synced(ticks, request.claim, response.assignment);
    });
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::OffsetCommitRequest& request,
                           const kafka_wire::OffsetCommitResponse& response) {
    for (const auto& topic : response.topics) {
        for (const kafka_wire::PartitionCode& result : topic.partitions) {
            const auto* asked = only_entry(request.topics, topic.name, result.index);
            if (asked == nullptr) continue;
            tell_kafka([&](KafkaChecker& checker) {
                checker.on_commit_answered(ticks, offset_of(request, topic.name, *asked),
                                           request.claim.generation, result.code);
            });
        }
    }
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::OffsetFetchRequest& request,
                           const kafka_wire::OffsetFetchResponse& response) {
    for (const kafka_wire::OffsetFetchResponse::Group& group : response.groups) {
        if (group.code != kafka_wire::NO_ERROR) continue;
        // Versions without batches do not repeat the name.
        const std::string& name = request.groups.size() == 1 ? request.groups[0].name : group.name;
        for (const auto& topic : group.topics) {
            for (const kafka_wire::OffsetFetchResponse::Partition& result : topic.partitions) {
                if (result.code != kafka_wire::NO_ERROR || topic.name.empty()) continue;
                const KafkaOffset offset{name, topic.name, result.index, result.offset,
                                         result.metadata};
                tell_kafka(
                    [&](KafkaChecker& checker) { checker.on_offset_fetched(ticks, offset); });
            }
        }
    }
    return true;
}

kafka_wire::TxnOffsetCommitRequest KafkaTap::on_sent(
    Pending& pending, const kafka_wire::TxnOffsetCommitRequest& request) {
    transactions_.on_offsets_sent(pending.tick, request);
    return request;
}

kafka_wire::EndTxnRequest KafkaTap::on_sent(Pending& pending,
                                            const kafka_wire::EndTxnRequest& request) {
    transactions_.on_end_sent(pending.tick, request);
    return request;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::InitProducerIdRequest& request,
                           const kafka_wire::InitProducerIdResponse& response) {
    if (response.code == kafka_wire::NO_ERROR)
        transactions_.on_initialized(ticks, request,
                                     {response.producer_id, response.producer_epoch});
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::TxnOffsetCommitRequest& request,
                           const kafka_wire::TxnOffsetCommitResponse& response) {
    transactions_.on_offsets_answered(ticks, request, response);
    return true;
}

bool KafkaTap::on_answered(KafkaTicks ticks, const kafka_wire::EndTxnRequest& request,
                           const kafka_wire::EndTxnResponse& response) {
    if (response.code == kafka_wire::NO_ERROR)
        transactions_.on_ended(ticks, request, response.producer);
    return true;
}

std::optional<PartitionKey> KafkaTap::log_of(const std::string& topic,
                                             std::int32_t partition) const {
    const std::optional<TopicId> topic_id = find_topic_(topic);
    if (!topic_id) return std::nullopt;
    // The response may be about an earlier topic of that name.
    const auto deleted = deleted_topics_.find(topic);
    if (deleted != deleted_topics_.end() &&
        (deleted->second.topic_id != topic_id || deleted->second.since > asked_at_))
        return std::nullopt;
    return PartitionKey{*topic_id, PartitionIndex(static_cast<std::uint16_t>(partition))};
}

void KafkaTap::tell(const std::function<void(Checker&)>& call) {
    for (const auto& checker : checkers_)
        call(*checker);
}

void KafkaTap::tell_kafka(const std::function<void(KafkaChecker&)>& call) {
    tell_kafka_checkers(checkers_, call);
}

}  // namespace mortar::sim
