// SourceReader streams the committed records of any number of the source's partitions, in bounded memory.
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

class SourceReader {
  public:
    enum class Use : std::uint8_t { FOLLOW, SCAN, SAMPLE };
    static Result<std::unique_ptr<SourceReader>> open(const Source& source, Use use);
    explicit SourceReader(std::unique_ptr<KafkaHandle> handle);
    ~SourceReader() { stop_all(); }

    Result<void> start(const SourceTopic& topic, std::uint16_t partition, std::uint64_t offset);
    // No event of it follows.
    void stop(const TopicPartition& partition);
    void stop_all();

    // Null if nothing comes in time.
    const SourceEvent* poll(Duration wait);
    // TIMED_OUT if the source is silent for long.
    Result<const SourceEvent*> next();
    kafka::Compression codec_of(const std::string& topic) { return handle_->codec_of(topic); }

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

}  // namespace mortar::migrate
