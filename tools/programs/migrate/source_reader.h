// SourceReader streams the committed records of any number of the source's partitions.
// Shape:  librdkafka decompresses a whole response at once, which can take a thousand times its size. So a partition starts in a lane
//         with small responses, and moves to one with large responses unless its first records have expanded that much.
// Errors: those of KafkaHandle.
#pragma once

#include <set>

#include "core/batch/kafka_batch.h"
#include "tools/programs/migrate/source.h"

namespace mortar::migrate {

// It is valid until the reader's next call.
struct SourceEvent {
    enum class Kind : std::uint8_t {
        RECORD,
        END,           // no record is left before the offset
        OUT_OF_RANGE,  // the position or the partition is gone
        FAILURE,       // later records of the partition may follow a hole
    };
    Kind kind = Kind::RECORD;
    std::string_view topic = {};
    std::uint16_t partition = 0;
    std::uint64_t offset = 0;
    kafka::Message message = {};
    std::string_view failure = {};
};

// One client, with a fixed size of its responses.
class FetchLane {
  public:
    explicit FetchLane(std::unique_ptr<KafkaHandle> handle);
    ~FetchLane() { stop_all(); }

    Result<void> start(const SourceTopic& topic, std::uint16_t partition, std::uint64_t offset);
    // No event of it follows.
    void stop(const TopicPartition& partition);
    void stop_all();
    void update_leaders(const SourceTopic& topic);

    // Null if nothing comes in time.
    const SourceEvent* poll(Duration wait);
    bool is_unused() const { return leaders_.empty(); }
    KafkaHandle& handle() { return *handle_; }

  private:
    void wake_fetchers();
    void decode_record();

    std::unique_ptr<KafkaHandle> handle_;
    std::map<std::string, Owned<rd_kafka_topic_t>> topics_;
    std::map<std::string, std::size_t> partition_counts_;  // that librdkafka knows; 0 if in doubt
    Owned<rd_kafka_queue_t> queue_;
    std::map<TopicPartition, std::int32_t> leaders_;  // of those that are started
    std::size_t drained_bytes_ = 0;                   // since the queue was last empty
    Owned<rd_kafka_message_t> message_{nullptr, rd_kafka_message_destroy};
    std::vector<kafka::Header> headers_;
    ByteVector encoded_headers_;
    SourceEvent event_;
};

class SourceReader {
  public:
    enum class Use : std::uint8_t { FOLLOW, SCAN, SAMPLE };
    static Result<std::unique_ptr<SourceReader>> open(const Source& source, Use use);

    // These five are as in FetchLane.
    Result<void> start(const SourceTopic& topic, std::uint16_t partition, std::uint64_t offset);
    void stop(const TopicPartition& partition);
    void stop_all();
    void update_leaders(const SourceTopic& topic);
    const SourceEvent* poll(Duration wait);
    // TIMED_OUT if the source is silent for long.
    Result<const SourceEvent*> next();
    kafka::Compression codec_of(const std::string& topic);

  private:
    void choose_lane(const SourceEvent& first);

    std::vector<std::unique_ptr<FetchLane>> lanes_;  // the narrow one first; samples need no other
    std::map<std::string, SourceTopic> topics_;
    std::set<TopicPartition> undecided_;
    std::size_t current_lane_ = 0;
    std::size_t turn_count_ = 0;  // of events from that lane
};

}  // namespace mortar::migrate
