// TopicReader finds and reads a topic's messages without a group, for any protocol. It changes nothing.
// Errors:   those of TopicView and of check_lease; QUORUM_LOST if the disk cannot be read.
// Suspends: all.
#pragma once

#include <functional>
#include <vector>

#include "core/base/kafka_fields.h"
#include "core/partition/extensions.h"
#include "core/read/topic_view.h"

namespace mortar {

struct LocateRequest {
    // What `value` is: unused, unused, a sequence, a Unix time in milliseconds, or a number of messages before the end.
    enum class Origin : std::uint8_t { EARLIEST, LATEST, SEQUENCE, TIME, LAST };

    TopicId topic_id;
    PartitionIndex partition = ANY_PARTITION;  // all
    Origin origin = Origin::EARLIEST;
    std::uint64_t value = 0;
};

struct ReadLocation {
    ReadPosition position;
    Sequence last_seq;
};

struct ReadRequest {
    TopicId topic_id;
    std::vector<ReadPosition> positions;
    std::size_t count_max = 1;
    std::size_t bytes_max = 1;  // as the sink counts them; the first message may exceed it
    MonoTime wait_until;        // for the first message
};

// Its bytes are borrowed only for the call.
struct ReadMessage {
    ReadPosition position;
    ProducerId producer_id;
    ProducerSeq producer_seq;
    bool is_replayed = false;
    ByteSpan key;
    ByteSpan value;
    wire::Properties properties = {};
    std::optional<KafkaFields> kafka = {};
};

// A protocol's result of one read. It is empty at first, and void if the read fails.
class MessageSink {
  public:
    virtual std::size_t count() const = 0;
    // The size of the whole result if this message were added.
    virtual std::size_t size_with(const ReadMessage& message) const = 0;
    virtual void add(const ReadMessage& message) = 0;

  protected:
    ~MessageSink() = default;
};

class TopicReader {
  public:
    TopicReader(Env& env, const TopicView& view, std::function<Result<void>()> check_lease)
        : env_(env), view_(view), check_lease_(std::move(check_lease)) {}

    Result<std::vector<ReadLocation>> locate(Fiber& fiber, const LocateRequest& request);
    // Adds consecutive messages from each position in turn, until the result is full.
    Result<void> read(Fiber& fiber, const ReadRequest& request, MessageSink& result);
    // At least one record, as stored. `from` must be a message of the partition's range.
    Result<RecordBatch> read_records(Fiber& fiber, TopicId topic_id, const ReadPosition& from,
                                     std::uint64_t count_max, std::uint64_t bytes_max);
    // time_of must not decrease within a leader epoch. Returns the end of the partition if no record is late enough.
    using TimeOf = std::uint64_t (*)(const Record&);
    Result<Sequence> first_at_or_after(Fiber& fiber, PartitionKey key, std::uint64_t unix_ms,
                                       TimeOf time_of = latest_time_of);

  private:
    Result<Sequence> resolve(Fiber& fiber, PartitionKey key, const LocateRequest& request);
    // False once the result is full.
    Result<bool> read_partition(Fiber& fiber, const ReadRequest& request, ReadPosition position,
                                MessageSink& result);

    Env& env_;
    const TopicView& view_;
    std::function<Result<void>()> check_lease_;
};

}  // namespace mortar
