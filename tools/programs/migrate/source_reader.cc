#include "tools/programs/migrate/source_reader.h"

#include <utility>

namespace mortar::migrate {
namespace {

// librdkafka holds this much of values, and one decompressed response of each broker.
constexpr std::size_t QUEUE_BYTES = 16U << 20;
constexpr std::size_t WIDE_FETCH_BYTES = 1U << 20;
constexpr std::size_t NARROW_FETCH_BYTES = 32U << 10;
constexpr std::size_t NARROW_PARTITION_BYTES = 16U << 10;
constexpr std::size_t WIDE_FETCH_MEMORY_MAX = 32U << 20;
constexpr std::size_t EVENTS_PER_TURN = 20'000;
constexpr Duration LANE_WAIT_MAX = milliseconds(5);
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

Result<std::unique_ptr<FetchLane>> open_lane(const Source& source, SourceReader::Use use,
                                             std::size_t fetch_bytes, std::size_t partition_bytes) {
    const Properties own = {
        {"auto.offset.reset", "error"},
        {"check.crcs", "true"},
        {"debug", "msg"},  // see KafkaHandle::on_log
        {"enable.partition.eof", "true"},
        {"fetch.max.bytes", std::to_string(fetch_bytes)},
        {"fetch.queue.backoff.ms", "5"},
        {"fetch.wait.max.ms", use == SourceReader::Use::FOLLOW ? "100" : "5"},
        {"max.partition.fetch.bytes", std::to_string(partition_bytes)},
        {"message.max.bytes", std::to_string(fetch_bytes)},  // unused, but it must not be higher
        {"queued.max.messages.kbytes", std::to_string(QUEUE_BYTES >> 10)},
        {"queued.min.messages", std::to_string(QUEUE_BYTES / QUEUED_RECORD_BYTES)}};
    return std::make_unique<FetchLane>(MORTAR_TRY(KafkaHandle::open(source.connection(), own)));
}

}  // namespace

Result<std::unique_ptr<SourceReader>> SourceReader::open(const Source& source, Use use) {
    auto reader = std::make_unique<SourceReader>();
    reader->lanes_.push_back(
        MORTAR_TRY(open_lane(source, use, NARROW_FETCH_BYTES, NARROW_PARTITION_BYTES)));
    if (use != Use::SAMPLE)
        reader->lanes_.push_back(
            MORTAR_TRY(open_lane(source, use, WIDE_FETCH_BYTES, WIDE_FETCH_BYTES)));
    return reader;
}

Result<void> SourceReader::start(const SourceTopic& topic, std::uint16_t partition,
                                 std::uint64_t offset) {
    stop({topic.name, partition});
    if (lanes_.size() > 1) {
        topics_[topic.name] = {topic.name, topic.partitions};
        undecided_.emplace(topic.name, partition);
    }
    current_lane_ = 0;
    return lanes_.front()->start(topic, partition, offset);
}

void SourceReader::stop(const TopicPartition& partition) {
    undecided_.erase(partition);
    for (const auto& lane : lanes_)
        lane->stop(partition);
}

void SourceReader::stop_all() {
    undecided_.clear();
    for (const auto& lane : lanes_)
        lane->stop_all();
}

void SourceReader::update_leaders(const SourceTopic& topic) {
    for (const auto& lane : lanes_)
        lane->update_leaders(topic);
}

// It stays with a lane for many events, so that a partition's records come in long runs.
const SourceEvent* SourceReader::poll(Duration wait) {
    while (true) {
        FetchLane& lane = *lanes_[current_lane_];
        const std::size_t next_lane = (current_lane_ + 1) % lanes_.size();
        const bool is_alone = next_lane == current_lane_ || lanes_[next_lane]->is_unused();
        const Duration slice =
            is_alone ? wait : std::min(wait, lane.is_unused() ? Duration{} : LANE_WAIT_MAX);
        const SourceEvent* event = lane.poll(slice);
        if (!is_alone && (event == nullptr || ++turn_count_ % EVENTS_PER_TURN == 0))
            current_lane_ = next_lane;
        if (event != nullptr && !undecided_.empty()) choose_lane(*event);
        wait = wait - slice;
        if (event != nullptr || wait <= Duration{}) return event;
    }
}

void SourceReader::choose_lane(const SourceEvent& first) {
    const TopicPartition key{first.topic, first.partition};
    const bool is_record = first.kind == SourceEvent::Kind::RECORD;
    if (undecided_.erase(key) == 0 || !(is_record || first.kind == SourceEvent::Kind::END)) return;
    const std::size_t narrow_bytes = lanes_.front()->handle().traits_of(key.first).memory_bytes_max;
    if (narrow_bytes * (WIDE_FETCH_BYTES / NARROW_PARTITION_BYTES) > WIDE_FETCH_MEMORY_MAX) return;
    if (lanes_.back()
            ->start(topics_.at(key.first), key.second, first.offset + (is_record ? 1 : 0))
            .ok())
        lanes_.front()->stop(key);
}

Result<const SourceEvent*> SourceReader::next() {
    if (const SourceEvent* event = poll(SOURCE_SILENCE_MAX)) return event;
    return lanes_[current_lane_]->handle().failure("read records", RD_KAFKA_RESP_ERR__TIMED_OUT);
}

kafka::Compression SourceReader::codec_of(const std::string& topic) {
    const kafka::Compression later = lanes_.back()->handle().traits_of(topic).codec;
    return later != kafka::Compression::NONE ? later
                                             : lanes_.front()->handle().traits_of(topic).codec;
}

FetchLane::FetchLane(std::unique_ptr<KafkaHandle> handle)
    : handle_(std::move(handle)),
      queue_(rd_kafka_queue_new(handle_->get()), rd_kafka_queue_destroy) {}

Result<void> FetchLane::start(const SourceTopic& topic, std::uint16_t partition,
                              std::uint64_t offset) {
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

void FetchLane::stop(const TopicPartition& partition) {
    if (leaders_.erase(partition) == 0) return;
    rd_kafka_consume_stop(topics_.at(partition.first).get(), partition.second);
    drained_bytes_ = QUEUE_BYTES;  // its records leave the queue unseen
}

void FetchLane::stop_all() {
    while (!leaders_.empty())
        stop(TopicPartition(leaders_.begin()->first));
    while (poll({}) != nullptr) {
    }
    drained_bytes_ = 0;
}

void FetchLane::update_leaders(const SourceTopic& topic) {
    for (std::size_t i = 0; i < topic.partitions.size(); ++i) {
        const auto started = leaders_.find({topic.name, static_cast<std::uint16_t>(i)});
        if (started != leaders_.end()) started->second = topic.partitions[i].leader;
    }
}

const SourceEvent* FetchLane::poll(Duration wait) {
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

// Before version 2.2, librdkafka's thread for a broker sleeps for a second once the queue is full, unless it gets a request to send.
void FetchLane::wake_fetchers() {
    if (rd_kafka_version() >= FIRST_VERSION_WITH_QUEUE_BACKOFF) return;
    std::set<std::int32_t> brokers;
    PartitionNumbers one_each;
    for (const auto& [partition, leader] : leaders_) {
        if (brokers.insert(leader).second) one_each[partition] = RD_KAFKA_OFFSET_END;
    }
    (void)handle_->offsets_at(one_each, 2);
}

void FetchLane::decode_record() {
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
