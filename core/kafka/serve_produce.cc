// Produce and InitProducerId. The response is written as the batches are appended, and each commit fills in its offset.
#include "core/fiber/deadline.h"
#include "core/kafka/call.h"
#include "core/kafka/stored_message.h"

namespace mortar::kafka {
namespace {

// A refused batch would be overtaken by later ones, so a request first waits this long for the disk to free memory.
constexpr Duration MEMORY_WAIT_MAX = seconds(10);
constexpr Duration MEMORY_POLL_INTERVAL = milliseconds(2);
constexpr std::size_t LONG_DECOMPRESSION_BYTES = 4u << 20;
constexpr std::int16_t FIRST_PRODUCE_WITH_ZSTD = 7;

struct PendingBatch {
    std::shared_ptr<Response> response;
    std::size_t code_at = 0;  // its offset follows
    std::uint32_t count = 0;
    std::shared_ptr<ProducerTrail::Place> place = nullptr;
    ProducerTrail::Place reached = {};

    void complete(const Result<PublishReceipt>& receipt) const {
        std::byte* code = &response->tail()[code_at];
        if (receipt.ok()) {
            store_be(code + sizeof(Code), std::uint64_t{receipt->sequence.value - count});
            if (place != nullptr) *place = reached;
        } else {
            store_be(code, static_cast<std::uint16_t>(partition_code(receipt.error())));
        }
        response->release();
    }
};

class Produce {
  public:
    Produce(Call& call, const ProduceRequest& request)
        : call_(call),
          request_(request),
          env_(call.node.env),
          term_(call.node.terms.enter()),
          memory_deadline_(env_.clock.recent() + MEMORY_WAIT_MAX) {}

    void run() {
        if (request_.acks == 0) call_.response->suppress();
        call_.out.count(request_.topics.size());
        for (const auto& [name, partitions] : request_.topics) {
            const FoundTopic topic = call_.find_topic(term_, name, Right::PUBLISH);
            call_.out.string(name);
            call_.out.count(partitions.size());
            for (const ProduceRequest::Partition& partition : partitions) {
                serve_partition(topic, partition);
                env_.scheduler.yield_if_due(call_.fiber);
            }
        }
        call_.out.throttle_time();
    }

  private:
    void serve_partition(const FoundTopic& topic, const ProduceRequest::Partition& partition) {
        Writer& out = call_.out;
        out.i32(partition.index);
        const std::size_t code_at = out.size();
        out.code(Code::NONE);
        out.i64(-1);  // offset
        out.i64(-1);  // append time; records keep the producer's
        const PartitionKey key = topic.key(partition.index);
        Status status = check_request();
        if (status.ok()) status.code = topic.code_of(partition.index);
        if (status.ok())
            status = append(topic, key, partition.records.value_or(ByteSpan()), code_at);
        if (std::exchange(has_taken_long_, false))
            call_.node.parsing_paused_until = deadline_after(env_.clock, MEMORY_POLL_INTERVAL);
        std::byte* code = &call_.response->tail()[code_at];
        if (!status.ok()) store_be(code, static_cast<std::uint16_t>(status.code));
        // That is how a producer without acknowledgements learns of a new leader.
        if (const auto refused = load_be<std::uint16_t>(code); refused != 0 && request_.acks == 0)
            call_.close_reason =
                "a batch with acks=0 was refused with error " + std::to_string(refused);
        if (call_.version >= 5) out.i64(status.ok() ? log_start(key) : -1);
        if (call_.version < 8) return;
        out.count(0);  // errors of single records
        out.message(status);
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
    Status append(const FoundTopic& topic, PartitionKey key, ByteSpan records,
                  std::size_t code_at) {
        for (std::size_t needed_bytes = 0;;) {
            // Hundreds of batches that are decompressed in vain would keep the event loop from committing any.
            if (needed_bytes > 0) call_.node.blocked_batch_bytes = needed_bytes;
            const Result<void> ready = wait_for_memory(needed_bytes);
            if (needed_bytes > 0) call_.node.blocked_batch_bytes = 0;
            if (!ready.ok()) return {partition_code(ready.error()), ready.error().detail};
            ParsedBatch parsed;
            StoredBatch stored;
            Status status = parse_batch(records, parsed);
            if (parsed.compression == Compression::ZSTD && call_.version < FIRST_PRODUCE_WITH_ZSTD)
                status = {Code::UNSUPPORTED_COMPRESSION_TYPE, "zstd needs Produce version 7"};
            if (status.ok()) status = stored.build(key, parsed);
            has_taken_long_ = parsed.decompressed.size() > LONG_DECOMPRESSION_BYTES;
            if (status.ok() && !call_.node.catalog().features().kafka)
                status = {Code::UNSUPPORTED_FOR_MESSAGE_FORMAT,
                          "Kafka producers need storage format 3: run mortarmq cluster upgrade"};
            if (!status.ok()) {
                call_.refusal = status.message;
                return status;
            }
            needed_bytes = stored.request().stored_bytes();
            if (!publisher().admission().has_memory_for(needed_bytes)) continue;
            publish(topic, stored.request(), code_at);
            return {};
        }
    }

    Result<void> wait_for_memory(std::size_t bytes) {
        while (true) {
            MORTAR_TRY(call_.node.gate.check(wire::Op::PUB));
            const std::size_t wanted = std::max(bytes, call_.node.blocked_batch_bytes);
            if (publisher().admission().has_memory_for(wanted) &&
                env_.clock.recent() >= call_.node.parsing_paused_until)
                return {};
            if (env_.clock.now() >= memory_deadline_)
                return make_error(ErrorCode::BACKPRESSURE, "too much waits for the disk: retry");
            MORTAR_TRY(env_.scheduler.sleep_until(
                call_.fiber, deadline_after(env_.clock, MEMORY_POLL_INTERVAL)));
        }
    }

    void publish(const FoundTopic& topic, BatchRequest batch, std::size_t code_at) {
        const auto count = static_cast<std::uint32_t>(batch.messages.size());
        auto pending = std::make_unique<PendingBatch>(PendingBatch{call_.response, code_at, count});
        if (batch.origin.producer_id != ProducerId(0)) {
            pending->place = call_.trail.place_in(topic.native_name, batch.key.partition);
            pending->reached = {topic.created_by, batch.origin};
            pending->reached.next.first_number = (batch.origin.first_number + count) & INT32_MAX;
            batch.origin.resumes = pending->place->is_resumed_by(batch.origin, topic.created_by);
        }
        call_.response->hold();
        publisher().publish(
            batch,
            PublishCompletion([owned = std::move(pending)](const Result<PublishReceipt>& receipt) {
                owned->complete(receipt);
            }));
    }

    Publisher& publisher() const { return (*term_)->serving.publisher; }

    Call& call_;
    const ProduceRequest& request_;
    Env& env_;
    Result<std::shared_ptr<Term>> term_;
    MonoTime memory_deadline_;
    bool has_taken_long_ = false;  // to decompress the current batch
};

}  // namespace

void serve(Call& call, const ProduceRequest& request) {
    Produce(call, request).run();
}

void serve(Call& call, const InitProducerIdRequest& request) {
    const bool is_refused = request.transactional_id.has_value();
    call.out.throttle_time();
    call.out.code(is_refused ? Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED : Code::NONE);
    call.out.i64(is_refused ? -1 : call.node.producer_ids.next(call.node.env.clock.wall_unix_ms()));
    call.out.i16(is_refused ? -1 : 0);
}

}  // namespace mortar::kafka
