#include "tools/programs/migrate/kafka_handle.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

namespace mortar::migrate {
namespace {

constexpr int FIRST_VERSION_WITH_EXACT_NONCE = 0x02060100;

using ErrorText = std::array<char, 512>;

Result<bool> set_property(rd_kafka_conf_t* conf, const std::string& name,
                          const std::string& value) {
    ErrorText why{};
    const rd_kafka_conf_res_t set =
        rd_kafka_conf_set(conf, name.c_str(), value.c_str(), why.data(), why.size());
    if (set == RD_KAFKA_CONF_INVALID) return make_error(ErrorCode::INVALID_ARGUMENT, why.data());
    return set == RD_KAFKA_CONF_OK;
}

// 0 if there is none.
std::size_t number_after(std::string_view text, std::string_view mark) {
    std::size_t number = 0;
    if (const std::size_t at = text.find(mark); at != text.npos)
        std::from_chars(text.begin() + at + mark.size(), text.end(), number);
    return number;
}

}  // namespace

Result<bool> KafkaHandle::knows_property(const std::string& name, const std::string& value) {
    return set_property(Owned<rd_kafka_conf_t>(rd_kafka_conf_new(), rd_kafka_conf_destroy).get(),
                        name, value);
}

Result<std::unique_ptr<KafkaHandle>> KafkaHandle::open(const Properties& connection,
                                                       Properties own) {
    own.insert(connection.begin(), connection.end());
    own.insert({{"client.id", "mortarmq-migrate"},
                {"allow.auto.create.topics", "false"},
                {"enable.auto.commit", "false"},
                {"enable.auto.offset.store", "false"},
                {"isolation.level", "read_committed"},
                {"log.thread.name", "false"},
                {"reconnect.backoff.max.ms", "1000"},
                {"socket.nagle.disable", "true"}});
    Owned<rd_kafka_conf_t> conf(rd_kafka_conf_new(), rd_kafka_conf_destroy);
    for (const auto& [name, value] : own)
        MORTAR_TRY(set_property(conf.get(), name, value));
    auto handle = std::make_unique<KafkaHandle>();
    rd_kafka_conf_set_opaque(conf.get(), handle.get());
    rd_kafka_conf_set_log_cb(
        conf.get(), [](const rd_kafka_t* client, int, const char* facility, const char* line) {
            if (client != nullptr)
                static_cast<KafkaHandle*>(rd_kafka_opaque(client))->on_log(facility, line);
        });
    ErrorText why{};
    rd_kafka_conf_t* given = conf.release();
    handle->client_.reset(rd_kafka_new(RD_KAFKA_CONSUMER, given, why.data(), why.size()));
    if (handle->client_ != nullptr) return handle;
    conf.reset(given);
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      fmt::format("the source's properties: {}", why.data()));
}

Result<Owned<const rd_kafka_metadata_t>> KafkaHandle::fetch_metadata(rd_kafka_topic_t* topic,
                                                                     int timeout_ms) {
    const rd_kafka_metadata_t* metadata = nullptr;
    const rd_kafka_resp_err_t code =
        rd_kafka_metadata(get(), topic == nullptr ? 1 : 0, topic, &metadata, timeout_ms);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return failure("list the topics", code);
    return Owned<const rd_kafka_metadata_t>(metadata, rd_kafka_metadata_destroy);
}

Result<PartitionNumbers> KafkaHandle::offsets_at(const PartitionNumbers& times, int timeout_ms) {
    PartitionNumbers offsets;
    if (times.empty()) return offsets;
    const Owned<rd_kafka_topic_partition_list_t> list(rd_kafka_topic_partition_list_new(0),
                                                      rd_kafka_topic_partition_list_destroy);
    for (const auto& [partition, time] : times)
        rd_kafka_topic_partition_list_add(list.get(), partition.first.c_str(), partition.second)
            ->offset = time;
    const rd_kafka_resp_err_t code = rd_kafka_offsets_for_times(get(), list.get(), timeout_ms);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return failure("list the offsets", code);
    for (const rd_kafka_topic_partition_t& each : std::span(list->elems, times.size())) {
        if (each.err != RD_KAFKA_RESP_ERR_NO_ERROR)
            return failure(fmt::format("list the offsets of {}", each.topic), each.err);
        offsets[{each.topic, static_cast<std::uint16_t>(each.partition)}] = each.offset;
    }
    return offsets;
}

FetchTraits KafkaHandle::traits_of(const std::string& topic) {
    const std::lock_guard lock(mutex_);
    return traits_[topic];
}

std::set<std::size_t> KafkaHandle::unknown_resource_types() {
    const std::lock_guard lock(mutex_);
    return unknown_resource_types_;
}

Error KafkaHandle::failure(std::string_view doing, rd_kafka_resp_err_t code) {
    rd_kafka_poll(get(), 0);  // or its errors would pile up
    const std::lock_guard lock(mutex_);
    const auto says = [this](std::string_view words) {
        return connection_failure_.find(words) != std::string::npos;
    };
    if (says("invalid credentials with SASL mechanism SCRAM") &&
        rd_kafka_version() < FIRST_VERSION_WITH_EXACT_NONCE)
        connection_failure_ += fmt::format(
            "; Kafka 4 also refuses every SCRAM login of librdkafka {}: name version 2.6.1 or "
            "later in LD_PRELOAD",
            rd_kafka_version_str());
    // librdkafka also logs an authentication error if the request of a login got no usable response.
    const bool is_login_refused = says("SASL authentication error") &&
                                  !says("SaslAuthenticateRequest failed") &&
                                  !says("SaslAuthenticateResponse parsing failed");
    if (is_login_refused || says("Unsupported SASL mechanism") || says("certificate verify failed"))
        return make_error(ErrorCode::NOT_AUTHORIZED,
                          "cannot log in at the source: " + std::exchange(connection_failure_, {}));
    const bool is_denied = code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
                           code == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ||
                           code == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
    const bool is_unanswered =
        code == RD_KAFKA_RESP_ERR__TRANSPORT || code == RD_KAFKA_RESP_ERR__TIMED_OUT;
    return make_error(
        is_denied ? ErrorCode::NOT_AUTHORIZED : ErrorCode::TIMED_OUT,
        fmt::format("cannot {} at the source: {}", doing,
                    is_unanswered && !connection_failure_.empty() ? connection_failure_
                                                                  : rd_kafka_err2str(code)));
}

// librdkafka names a batch's codec only in this line of debug=msg, which precedes the batch's messages:
// Enqueue 5 message(s) (80 bytes, 5 ops) on TOPIC [0] fetch queue (..., CODEC)
void KafkaHandle::on_log(std::string_view facility, std::string_view line) {
    constexpr std::string_view BEFORE_TOPIC = " ops) on ";
    const std::lock_guard lock(mutex_);
    if (facility == "FAIL") connection_failure_ = line;
    if (const std::size_t type = number_after(line, "returned unknown resource type "); type > 0)
        unknown_resource_types_.insert(type);
    const std::size_t at = line.find(BEFORE_TOPIC);
    if (at == line.npos) return;
    const std::size_t memory_bytes =
        number_after(line, "(s) (") + number_after(line, " bytes, ") * QUEUED_RECORD_BYTES;
    line.remove_prefix(at + BEFORE_TOPIC.size());
    for (std::size_t i = 1; i < kafka::COMPRESSION_NAMES.size(); ++i) {
        if (!line.ends_with(fmt::format(" {})", kafka::COMPRESSION_NAMES.at(i)))) continue;
        FetchTraits& traits = traits_[std::string(line.substr(0, line.find(' ')))];
        traits = {static_cast<kafka::Compression>(i),
                  std::max(traits.memory_bytes_max, memory_bytes)};
    }
}

}  // namespace mortar::migrate
