// Produce and InitProducerId. The response grows as the batches are appended, and each commit fills in its offset.
#include "core/batch/kafka_message.h"
#include "core/fiber/deadline.h"
#include "core/kafka/handlers.h"
#include "core/kafka/leader_epochs.h"
#include "core/kafka/produce_stream.h"
#include "core/kafka/record_rules.h"

namespace mortar::kafka {
namespace {

constexpr Duration PRODUCE_TIMEOUT_MAX = seconds(600);
constexpr Duration PARSING_PAUSE = milliseconds(2);
constexpr std::size_t LONG_DECOMPRESSION_BYTES = 4u << 20;
constexpr std::int16_t FIRST_PRODUCE_WITH_ZSTD = 7;
// About what a topic or a partition takes in the response, without its text.
constexpr std::size_t PRODUCE_RESULT_BYTES = 36;

// Without acknowledgements nobody waits, and a refused batch would be lost.
Duration timeout_of(const ProduceRequest& request) {
    if (request.acks == 0) return PRODUCE_TIMEOUT_MAX;
    return std::clamp(milliseconds(request.timeout_ms), QUORUM_TIMEOUT, PRODUCE_TIMEOUT_MAX);
}

Code produce_code(const Error& error) {
    if (error.code == ErrorCode::TIMED_OUT) return Code::REQUEST_TIMED_OUT;
    // For a batch, it means that the partition's log failed.
    if (error.code == ErrorCode::READ_ONLY_DEGRADED) return Code::KAFKA_STORAGE_ERROR;
    return partition_code(error);
}

bool is_retried(Code code, std::uint32_t record_count) {
    // The Java producer splits such a batch, and sends the parts with the same sequence numbers.
    if (code == Code::MESSAGE_TOO_LARGE) return record_count > 1;
    return code == Code::UNKNOWN_TOPIC_OR_PARTITION || code == Code::NOT_LEADER_OR_FOLLOWER ||
           code == Code::REQUEST_TIMED_OUT || code == Code::NOT_ENOUGH_REPLICAS ||
           code == Code::KAFKA_STORAGE_ERROR || code == Code::CORRUPT_MESSAGE ||
           code == Code::UNKNOWN_TOPIC_ID;
}

// A batch's place in the response.
struct PendingBatch {
    std::shared_ptr<Response> response;
    std::shared_ptr<ProduceResponse> body;
    std::size_t topic_index = 0;
    std::size_t result_index = 0;
    FailedBatches::Batch batch;
    std::shared_ptr<FailedBatches> failed;  // null unless the batch is idempotent
    std::int64_t append_unix_ms = -1;

    ProduceResponse::Partition& result() const {
        return body->topics[topic_index].partitions[result_index];
    }

    void set_code(Code code) const {
        result().status.code = code;
        if (failed == nullptr) return;
        is_retried(code, batch.count) ? failed->on_failed(batch) : failed->on_decided(batch);
        if (code == Code::UNKNOWN_TOPIC_ID || (code == Code::UNKNOWN_TOPIC_OR_PARTITION &&
                                               body->topics[topic_index].id != NO_TOPIC_ID))
            failed->on_topic_id_gone();
    }

    void complete(const Result<PublishReceipt>& receipt) const {
        set_code(receipt.ok() ? Code::NONE : produce_code(receipt.error()));
        if (receipt.ok()) result().offset = offset_of(receipt->sequence.next()) - batch.count;
        if (receipt.ok()) result().appended_unix_ms = append_unix_ms;
        response->release();
    }
};

class Produce {
  public:
    Produce(Call& call, const ProduceRequest& request)
        : call_(call), request_(request), env_(call.node.env), timeout_(timeout_of(request)) {}

    std::shared_ptr<ProduceResponse> run() {
        if (request_.acks == 0) call_.response->suppress();
        if (request_.stream == nullptr) {
            serve_decoded();
        } else if (const Result<void> read = serve_stream(*request_.stream); !read.ok()) {
            call_.close_reason = read.error().to_string();
        }
        body_->leaders = hints_.addresses();
        return body_;
    }

  private:
    void serve_decoded() {
        const Result<std::shared_ptr<Term>> term = enter_term();
        body_->topics.reserve(request_.topics.size());
        for (const auto& [name, partitions, id] : request_.topics) {
            begin_topic(name, id);
            const FoundTopic topic = find_topic(term);
            body_->topics.back().partitions.reserve(partitions.size());
            for (const ProduceRequest::Partition& partition : partitions) {
                serve_partition(topic, {partition.index, partition.records.value_or(ByteSpan())});
                env_.scheduler.yield_if_due(call_.fiber);
            }
        }
    }

    // It holds no term while it reads, or a slow client could delay the next one.
    Result<void> serve_stream(ProduceStream& stream) {
        Fiber& fiber = call_.fiber;
        const std::size_t topic_count = MORTAR_TRY(stream.read_count(fiber));
        for (std::size_t i = 0; i < topic_count; ++i) {
            const ProduceStream::TopicName topic = MORTAR_TRY(stream.read_topic(fiber));
            const std::size_t partition_count = MORTAR_TRY(stream.read_count(fiber));
            begin_topic(topic.name, topic.id);
            for (std::size_t left = partition_count; left > 0; --left) {
                serve_streamed(MORTAR_TRY(stream.read_batch(fiber)));
                MORTAR_TRY(stream.skip_tags(fiber));
                env_.scheduler.yield_if_due(fiber);
            }
            MORTAR_TRY(stream.skip_tags(fiber));
        }
        return stream.finish(fiber);
    }

    void serve_streamed(const ProduceStream::Batch& batch) {
        received_at_ = env_.clock.recent();
        const Result<std::shared_ptr<Term>> term = enter_term();
        serve_partition(find_topic(term), batch);
    }

    Result<std::shared_ptr<Term>> enter_term() {
        if (ProducePace& pace = call_.node.gate.pace(); pace.held_until() > MonoTime{})
            (void)pace.released().wait(call_.fiber,
                                       std::min(pace.held_until(), began_at_ + timeout_ / 2));
        if (call_.fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
        Result<std::shared_ptr<Term>> term = call_.node.terms.enter();
        publisher_ = term.ok() ? &(*term)->serving.publisher : nullptr;
        return term;
    }

    bool has_topic_ids() const { return call_.version >= FIRST_WITH_TOPIC_IDS; }

    // The one that began last.
    FoundTopic find_topic(const Result<std::shared_ptr<Term>>& term) const {
        const auto& topic = body_->topics.back();
        return has_topic_ids() ? call_.find_topic(term, topic.id, Right::PUBLISH)
                               : call_.find_topic(term, topic.name, Right::PUBLISH);
    }

    void begin_topic(std::string_view name, const Uuid& id) {
        topic_hash_ = std::hash<std::string_view>()(has_topic_ids() ? as_string_view(id) : name);
        body_->topics.push_back({std::string(name), {}, id});
        call_.response->expect(PRODUCE_RESULT_BYTES + name.size());
    }

    void serve_partition(const FoundTopic& topic, const ProduceStream::Batch& batch) {
        ProduceResponse::Partition& result = body_->topics.back().partitions.emplace_back();
        result.index = batch.partition;
        const PartitionKey key = topic.key(batch.partition);
        std::unique_ptr<PendingBatch> pending = make_pending(batch);
        Status status = check_request();
        if (status.ok()) status.code = topic.code_of(batch.partition);
        if (status.ok() && batch.is_too_large)
            status = refuse({Code::MESSAGE_TOO_LARGE, "a batch has at most 16 MiB"});
        if (status.ok()) status = append(key, batch.records, pending);
        if (std::exchange(has_taken_long_, false))
            call_.node.parsing_paused_until = deadline_after(env_.clock, PARSING_PAUSE);
        if (pending != nullptr) pending->set_code(status.code);
        // That is how a producer without acknowledgements learns of a new leader.
        if (!result.status.ok() && request_.acks == 0)
            call_.close_reason = "a batch with acks=0 was refused with error " +
                                 std::to_string(static_cast<int>(result.status.code));
        result.leader = hints_.for_code(result.status.code);
        if (status.ok()) result.log_start = log_start(key);
        call_.response->expect(PRODUCE_RESULT_BYTES + status.message.size());
        result.status.message = std::move(status.message);
    }

    // For the latest result.
    std::unique_ptr<PendingBatch> make_pending(const ProduceStream::Batch& batch) const {
        const BatchHead head = peek_batch(batch.records);
        const BatchOrigin origin{ProducerId(static_cast<std::uint64_t>(head.producer_id)),
                                 static_cast<std::uint16_t>(head.producer_epoch),
                                 static_cast<std::uint32_t>(head.first_sequence)};
        return std::make_unique<PendingBatch>(
            PendingBatch{call_.response,
                         body_,
                         body_->topics.size() - 1,
                         body_->topics.back().partitions.size() - 1,
                         {topic_hash_, batch.partition, origin, head.count},
                         head.producer_id >= 0 ? call_.failed_batches : nullptr});
    }

    Status refuse(Status invalid) {
        call_.refusal = invalid.message;
        return invalid;
    }

    Status check_request() const {
        if (request_.transactional_id)
            return {Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                    "MortarMQ does not support transactions"};
        if (request_.acks < -1 || request_.acks > 1)
            return {Code::INVALID_REQUIRED_ACKS, "acks must be 0, 1 or -1"};
        return {};
    }

    std::int64_t log_start(PartitionKey key) const {
        const Topic* topic = call_.node.catalog().find_topic(key.topic_id);
        return topic == nullptr
                   ? -1
                   : offset_of(topic->retention.trimmed_through(key.partition.value).next());
    }

    // A batch is parsed again after a wait, so that waiting connections hold no decompressed data.
    // It takes `pending` unless it returns an error.
    Status append(PartitionKey key, ByteSpan records, std::unique_ptr<PendingBatch>& pending) {
        for (AppendQueue::Request turn{records.size()};;) {
            const Result<void> ready = wait_for_turn(key, *pending, turn);
            if (!ready.ok()) return {partition_code(ready.error()), ready.error().detail};
            ParsedBatch parsed;
            StoredBatch stored;
            Status status = parse_batch(records, parsed);
            if (parsed.compression == Compression::ZSTD && call_.version < FIRST_PRODUCE_WITH_ZSTD)
                status = {Code::UNSUPPORTED_COMPRESSION_TYPE, "zstd needs Produce version 7"};
            if (status.ok()) status = apply_rules(key, records.size(), parsed, *pending);
            if (status.ok()) status = stored.build(key, parsed);
            has_taken_long_ = parsed.decompressed.size() > LONG_DECOMPRESSION_BYTES;
            if (status.ok() && !call_.node.catalog().features().kafka)
                status = {Code::UNSUPPORTED_FOR_MESSAGE_FORMAT,
                          "Kafka producers need storage format 3: run mortarmq cluster upgrade"};
            if (!status.ok()) return refuse(status);
            turn = {stored.request().stored_bytes(), true};
            if (needs_room(key, *pending) && !publisher_->admission().has_memory_for(turn.bytes))
                continue;
            BatchRequest batch = stored.request();
            batch.timeout = received_at_ + timeout_ - env_.clock.recent();
            if (pending->failed != nullptr &&
                may_overtake(batch, pending->failed->position_of(pending->batch)))
                return {Code::NOT_ENOUGH_REPLICAS,
                        "an earlier batch may be missing: retry in order"};
            // No earlier batch will follow, so a partition that does not know the producer can start here.
            batch.origin.resumes = true;
            has_published_ = true;
            publish(batch, std::exchange(pending, nullptr));
            return {};
        }
    }

    Status apply_rules(PartitionKey key, std::size_t sent_bytes, ParsedBatch& batch,
                       PendingBatch& pending) const {
        const Topic* topic = call_.node.catalog().find_topic(key.topic_id);
        // The retry of a stored batch succeeds, even if the settings or the time have changed.
        if (topic == nullptr || topic->settings.empty() || !needs_room(key, pending)) return {};
        const RecordRules rules(topic->settings);
        if (request_.acks == -1 && !has_in_sync(rules.in_sync_count_min))
            return {Code::NOT_ENOUGH_REPLICAS,
                    "fewer nodes are in sync than the topic's min.insync.replicas"};
        const auto now_unix_ms = static_cast<std::int64_t>(env_.clock.recent_wall_unix_ms());
        pending.append_unix_ms = rules.stamp(batch, now_unix_ms);
        return rules.check(batch, sent_bytes, now_unix_ms);
    }

    // As in Kafka, a minimum above the number of replicas means all of them. Every commit needs a majority anyway.
    bool has_in_sync(std::int64_t count_min) const {
        const std::int64_t node_count = std::ssize(call_.node.config.peers);
        if (count_min <= node_count / 2 + 1) return true;
        return 1 + std::ranges::count_if(call_.node.replica.status().followers,
                                         &FollowerStatus::is_in_sync) >=
               std::min(count_min, node_count);
    }

    Result<void> wait_for_turn(PartitionKey key, const PendingBatch& pending,
                               AppendQueue::Request turn) {
        // A partial response comes early, because franz-go closes a connection on which it cannot write for as long as the timeout.
        // Without idempotence, that would reorder batches.
        const bool responds_early = has_published_ && pending.failed != nullptr;
        const MonoTime deadline = began_at_ + (responds_early ? timeout_ / 2 : timeout_);
        for (;; turn.had_turn = true) {
            if (needs_room(key, pending))
                MORTAR_TRY(publisher_->wait_for_turn(call_.fiber, key, turn, deadline));
            const MonoTime paused_until = call_.node.parsing_paused_until;
            if (env_.clock.recent() >= paused_until) return call_.node.gate.check_publish();
            MORTAR_TRY(env_.scheduler.sleep_until(call_.fiber, paused_until));
        }
    }

    // A duplicate or a batch behind a gap is not appended.
    bool needs_room(PartitionKey key, const PendingBatch& pending) const {
        if (pending.failed == nullptr) return true;
        const Partition* partition = call_.node.partitions.find(key);
        if (partition == nullptr) return true;
        BatchOrigin origin = pending.batch.origin;
        origin.resumes =
            pending.failed->position_of(pending.batch) != FailedBatches::Position::BEHIND;
        return partition->windows().batches().check(origin, pending.batch.count).kind ==
               BatchVerdict::Kind::NEXT;
    }

    // Whether the log lacks an earlier batch that the producer may still send.
    bool may_overtake(const BatchRequest& batch, FailedBatches::Position position) const {
        const Partition* partition = call_.node.partitions.find(batch.key);
        if (partition == nullptr || batch.origin.first_number == 0) return false;
        const BatchWindows& windows = partition->windows().batches();
        const auto is_out_of_order = [&] {
            return windows.check(batch.origin, static_cast<std::uint32_t>(batch.messages.size()))
                       .kind == BatchVerdict::Kind::OUT_OF_ORDER;
        };
        const bool is_behind = position == FailedBatches::Position::BEHIND;
        if (windows.knows(batch.origin.producer_id)) return is_behind && is_out_of_order();
        // Its earlier batches may have gone with a deleted topic, or be in flight to a former leader. A retry tells which,
        // because producers retry their oldest batch first.
        const bool may_have_missed =
            !call_.node.replica.is_single() || call_.failed_batches->has_lost_topic_id();
        return is_behind ||
               (position != FailedBatches::Position::FIRST && may_have_missed && is_out_of_order());
    }

    void publish(const BatchRequest& batch, std::unique_ptr<PendingBatch> pending) {
        call_.response->hold();
        publisher_->publish(
            batch,
            PublishCompletion([owned = std::move(pending)](const Result<PublishReceipt>& receipt) {
                owned->complete(receipt);
            }));
    }

    Call& call_;
    const ProduceRequest& request_;
    Env& env_;
    Duration timeout_;
    LeaderHints hints_{call_};
    std::shared_ptr<ProduceResponse> body_ = std::make_shared<ProduceResponse>();
    MonoTime began_at_ = env_.clock.recent();
    MonoTime received_at_ = began_at_;  // of the current batch
    Publisher* publisher_ = nullptr;    // valid while the result of enter_term is held
    std::uint64_t topic_hash_ = 0;
    bool has_published_ = false;
    bool has_taken_long_ = false;  // to decompress the current batch
};

}  // namespace

std::shared_ptr<ProduceResponse> serve(Call& call, const ProduceRequest& request) {
    return Produce(call, request).run();
}

InitProducerIdResponse serve(Call& call, const InitProducerIdRequest& request) {
    if (request.transactional_id) return {Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED};
    if (call.user() != nullptr && !call.user()->may_publish_somewhere() &&
        !call.require_on_cluster(Right::PUBLISH_IDEMPOTENTLY, "publish to any topic").ok())
        return {Code::CLUSTER_AUTHORIZATION_FAILED};
    if ((request.producer_id == -1) != (request.producer_epoch == -1))
        return {Code::INVALID_REQUEST};
    // Without a transactional id, a producer that has an id gets a new one too.
    return {Code::NONE, call.node.producer_ids.next(call.node.env.clock.wall_unix_ms()), 0};
}

}  // namespace mortar::kafka
