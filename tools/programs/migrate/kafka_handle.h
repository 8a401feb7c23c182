// KafkaHandle is a librdkafka client that cannot change its cluster: it joins no group, commits nothing and creates no topic.
// Errors: INVALID_ARGUMENT for its properties; TIMED_OUT for what may pass; NOT_AUTHORIZED.
#pragma once

#include <librdkafka/rdkafka.h>

#include <memory>
#include <mutex>
#include <set>
#include <span>

#include "core/batch/compression.h"
#include "tools/programs/migrate/properties.h"

namespace mortar::migrate {

template <class Object>
using Owned = std::unique_ptr<Object, void (*)(Object*)>;

// For librdkafka's accessors that return an array and store its length.
auto c_array_of(const auto& accessor, const auto* object) {
    std::size_t count = 0;
    auto* items = accessor(object, &count);
    return std::span(items, count);
}

using TopicPartition = std::pair<std::string, std::uint16_t>;
using PartitionNumbers = std::map<TopicPartition, std::int64_t>;

// What librdkafka takes for a record, beside its value.
inline constexpr std::size_t QUEUED_RECORD_BYTES = 320;

// Of a topic's compressed batches so far.
struct FetchTraits {
    kafka::Compression codec = kafka::Compression::NONE;  // the last one
    std::size_t memory_bytes_max = 0;  // that one response took for one partition
};

class KafkaHandle {
  public:
    // False if librdkafka has no such property.
    static Result<bool> knows_property(const std::string& name, const std::string& value);
    // Those of `own` come first.
    static Result<std::unique_ptr<KafkaHandle>> open(const Properties& connection, Properties own);

    rd_kafka_t* get() const { return client_.get(); }
    // Of one topic, or of all. It also refreshes librdkafka's cache, which would hide new partitions for minutes.
    Result<Owned<const rd_kafka_metadata_t>> fetch_metadata(rd_kafka_topic_t* topic,
                                                            int timeout_ms);
    // The first offset at or after each time, or -1. A time may also be RD_KAFKA_OFFSET_BEGINNING or RD_KAFKA_OFFSET_END.
    Result<PartitionNumbers> offsets_at(const PartitionNumbers& times, int timeout_ms);
    FetchTraits traits_of(const std::string& topic);
    // Those that librdkafka has replaced by RD_KAFKA_RESOURCE_UNKNOWN in lists of ACLs, by Kafka's numbers.
    std::set<std::size_t> unknown_resource_types();
    // doing: such as "list the topics".
    Error failure(std::string_view doing, rd_kafka_resp_err_t code);

  private:
    // In librdkafka's threads.
    void on_log(std::string_view facility, std::string_view line);

    std::mutex mutex_;
    std::string connection_failure_;
    std::map<std::string, FetchTraits> traits_;
    std::set<std::size_t> unknown_resource_types_;
    Owned<rd_kafka_t> client_{nullptr, rd_kafka_destroy};
};

}  // namespace mortar::migrate
