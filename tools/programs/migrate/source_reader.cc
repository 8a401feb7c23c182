#include "tools/programs/migrate/source_reader.h"

#include <utility>

namespace mortar::migrate {
namespace {

// librdkafka holds this much of values, and one decompressed response of each broker.
constexpr std::size_t QUEUE_BYTES = 16U << 20;
constexpr std::size_t QUEUED_RECORD_BYTES = 320;
constexpr std::size_t FETCH_BYTES = 1U << 20;
constexpr std::size_t SAMPLE_FETCH_BYTES = 32U << 10;
constexpr Duration SOURCE_SILENCE_MAX = seconds(60);
constexpr int FIRST_VERSION_WITH_QUEUE_BACKOFF = 0x02020000;

kafka::NullableBytes nullable(const void* bytes, std::size_t size) {
    if (bytes == nullptr) return std::nullopt;
    return ByteSpan(static_cast<const std::byte*>(bytes), size);
}

SourceEvent::Kind event_kind(rd_kafka_resp_err_t code) {
    switch (code) {
        case RD_KAFKA_RESP_ERR_NO_ERROR:
            return SourceEvent::Kind::RECORD;
        case RD_KAFKA_RESP_ERR__PARTITION_EOF:
            return SourceEvent::Kind::END;
        case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
        case RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE:
        case RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
        case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
        case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
            return SourceEvent::Kind::OUT_OF_RANGE;
        default:
            return SourceEvent::Kind::FAILURE;
    }
}

}  // namespace

Result<std::unique_ptr<SourceReader>> SourceReader::open(const Source& source, Use use) {
    const Properties own = {
        {"auto.offset.reset", "error"},
        {"check.crcs", "true"},
        {"debug", "msg"},  // see KafkaHandle::on_log
        {"enable.partition.eof", "true"},
        {"fetch.max.bytes", std::to_string(FETCH_BYTES)},
        {"fetch.queue.backoff.ms", "5"},
        {"fetch.wait.max.ms", use == Use::FOLLOW ? "100" : "5"},
        {"max.partition.fetch.bytes",
         std::to_string(use == Use::SAMPLE ? SAMPLE_FETCH_BYTES : FETCH_BYTES)},
        {"queued.max.messages.kbytes", std::to_string(QUEUE_BYTES >> 10)},
        {"queued.min.messages", std::to_string(QUEUE_BYTES / QUEUED_RECORD_BYTES)}};
    return std::make_unique<SourceReader>(MORTAR_TRY(KafkaHandle::open(source.connection(), own)));
}

SourceReader::SourceReader(std::unique_ptr<KafkaHandle> handle)
    : handle_(std::move(handle)),
      queue_(rd_kafka_queue_new(handle_->get()), rd_kafka_queue_destroy) {}

Result<void> SourceReader::start(const SourceTopic& topic, std::uint16_t partition,
                                 std::uint64_t offset) {
    stop({topic.name, partition});
    Owned<rd_kafka_topic_t>& opened =
        topics_.try_emplace(topic.name, nullptr, rd_kafka_topic_destroy).first->second;
    if (opened == nullptr)
        opened.reset(rd_kafka_topic_new(handle_->get(), topic.name.c_str(), nullptr));
    std::size_t& known_count =
        partition_counts_.try_emplace(topic.name, topic.partitions.size()).first->second;
    if (known_count != topic.partitions.size())
        MORTAR_TRY(
            handle_->fetch_metadata(opened.get(), static_cast<int>(SOURCE_SILENCE_MAX.to_ms())));
    known_count = topic.partitions.size();
    if (opened == nullptr ||
        rd_kafka_consume_start_queue(opened.get(), partition, static_cast<std::int64_t>(offset),
                                     queue_.get()) != 0)
        return handle_->failure("read " + topic.name, rd_kafka_last_error());
    leaders_[{topic.name, partition}] = topic.partitions.at(partition).leader;
    return {};
}

void SourceReader::stop(const TopicPartition& partition) {
    if (leaders_.erase(partition) == 0) return;
    rd_kafka_consume_stop(topics_.at(partition.first).get(), partition.second);
    drained_bytes_ = QUEUE_BYTES;  // its records leave the queue unseen
}

void SourceReader::stop_all() {
    while (!leaders_.empty())
        stop(TopicPartition(leaders_.begin()->first));
    while (poll({}) != nullptr) {
    }
    drained_bytes_ = 0;
}

const SourceEvent* SourceReader::poll(Duration wait) {
    message_.reset(rd_kafka_consume_queue(queue_.get(), 0));
    if (message_ == nullptr) {
        if (std::exchange(drained_bytes_, 0) >= QUEUE_BYTES / 2) wake_fetchers();
        message_.reset(rd_kafka_consume_queue(queue_.get(), static_cast<int>(wait.to_ms())));
    }
    if (message_ == nullptr || message_->rkt == nullptr) return nullptr;
    drained_bytes_ += message_->len + QUEUED_RECORD_BYTES;
    event_ = {event_kind(message_->err), rd_kafka_topic_name(message_->rkt),
              static_cast<std::uint16_t>(message_->partition),
              static_cast<std::uint64_t>(message_->offset)};
    if (event_.kind == SourceEvent::Kind::RECORD) {
        decode_record();
    } else {
        event_.failure = rd_kafka_message_errstr(message_.get());
    }
    if (event_.kind == SourceEvent::Kind::OUT_OF_RANGE)
        partition_counts_[std::string(event_.topic)] = 0;
    return &event_;
}

Result<const SourceEvent*> SourceReader::next() {
    if (const SourceEvent* event = poll(SOURCE_SILENCE_MAX)) return event;
    return handle_->failure("read records", RD_KAFKA_RESP_ERR__TIMED_OUT);
}

// Before version 2.2, librdkafka's thread for a broker sleeps for a second once the queue is full, unless it gets a request to send.
void SourceReader::wake_fetchers() {
    if (rd_kafka_version() >= FIRST_VERSION_WITH_QUEUE_BACKOFF) return;
    std::set<std::int32_t> brokers;
    PartitionNumbers one_each;
    for (const auto& [partition, leader] : leaders_) {
        if (brokers.insert(leader).second) one_each[partition] = RD_KAFKA_OFFSET_END;
    }
    (void)handle_->offsets_at(one_each, 2);
}

void SourceReader::decode_record() {
    rd_kafka_timestamp_type_t type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
    event_.message = {rd_kafka_message_timestamp(message_.get(), &type),
                      nullable(message_->key, message_->key_len),
                      nullable(message_->payload, message_->len)};
    event_.message.has_append_time = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME;
    rd_kafka_headers_t* headers = nullptr;
    const rd_kafka_resp_err_t code = rd_kafka_message_headers(message_.get(), &headers);
    if (code == RD_KAFKA_RESP_ERR__NOENT) return;
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) {
        event_.kind = SourceEvent::Kind::FAILURE;
        event_.failure = "a record's headers are malformed, or more than 100,000";
        return;
    }
    headers_.clear();
    const char* name = nullptr;
    const void* value = nullptr;
    std::size_t size = 0;
    while (rd_kafka_header_get_all(headers, headers_.size(), &name, &value, &size) ==
           RD_KAFKA_RESP_ERR_NO_ERROR)
        headers_.push_back({name, nullable(value, size)});
    encoded_headers_.clear();
    kafka::encode_headers(encoded_headers_, headers_);
    event_.message.headers = encoded_headers_;
}

}  // namespace mortar::migrate
